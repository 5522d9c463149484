"""The parts of test_clients.py, which runs a fleet of clients under faults."""
