# A resumed run saw the id of a manually restored cluster. That cluster's log does not continue what the run restored.
setup prod-1 keep=2
days-pass prod-1 days=1
resume-late prod-1 script=etcd_ready meanwhile=restore-manually
recover-as-advised prod-1 what=power-fails minutes=1500
