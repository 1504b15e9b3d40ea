"""The stages that plan a restore, one in each file. started.py lists them, and runner.py executes the list."""
