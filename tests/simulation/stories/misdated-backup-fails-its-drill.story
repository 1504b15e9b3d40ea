# A drill that preceded the date of every backup was overlooked, so a backup that had failed it displaced another.
setup prod-1
back-up-with-wrong-clock prod-1 days=5
drill prod-1 result=failed age=0
back-up-with-wrong-clock prod-1 days=2
days-pass prod-1 days=1
drill prod-1 result=passed age=2
days-pass prod-1 days=1
