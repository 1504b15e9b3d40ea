"""Files, builds and programs on the user's machine. Data folders, deployments and the embedded stack share them."""
