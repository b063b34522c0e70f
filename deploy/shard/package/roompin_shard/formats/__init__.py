"""Readers for the configuration formats of a shard. They evaluate nothing, and keep the position of each setting."""
