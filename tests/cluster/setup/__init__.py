"""Creating a cluster and starting members: options, addresses, the guide and the supervisor."""
