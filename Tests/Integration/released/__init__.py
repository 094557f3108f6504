"""Recordings of the released programs, in a directory for each release. `record.py` writes them."""
