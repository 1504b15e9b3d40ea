"""The stages that plan a restore, one in each file. Start with ../started.py, which lists them."""
