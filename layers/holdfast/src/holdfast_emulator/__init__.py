"""Start, deploy and stop the embedded AWS stack. `plugin` runs inside LocalStack's own Python environment."""
