"""Overload, large data, slow clients and scarce resources."""
