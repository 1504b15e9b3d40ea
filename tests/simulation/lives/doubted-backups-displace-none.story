# Backups without bundles, and those after a failed drill, leave the good ones alone.
setup prod-1 keep=2
days-pass prod-1 days=2
outage prod-1 what=bundle
days-pass prod-1 days=3
outages-end prod-1
days-pass prod-1 days=1
drill prod-1 result=passed age=0
days-pass prod-1 days=3
drill prod-1 result=failed age=0
days-pass prod-1 days=3
