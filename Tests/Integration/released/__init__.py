"""Recordings of the released programs, in a directory for each commit. `record.py` writes them."""
