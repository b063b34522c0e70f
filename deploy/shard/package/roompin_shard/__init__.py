"""The program roompin-shard. `commands` shows the order in which its modules are used."""
