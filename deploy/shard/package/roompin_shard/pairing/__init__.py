"""Adds a second machine, as a copy of the first."""
