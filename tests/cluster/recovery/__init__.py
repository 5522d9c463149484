"""Recovery from disasters: restores, quorum loss, standby clusters and the runbooks."""
