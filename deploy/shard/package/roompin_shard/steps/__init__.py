"""The steps of `setup`. Each one stages its changes in the workspace, and writes no file."""
