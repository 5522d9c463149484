"""The data directory: damaged files, full and stalled disks, and space."""
