"""What clients see of the RPCs: requests, streams, leases, locks and quotas."""
