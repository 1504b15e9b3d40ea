# Backups cluster within an hour, a day and a week, so that each rule keeps other ones.
setup prod-1
retain-by prod-1 rule=hourly keep=2 at_least=1
back-up prod-1
minutes-pass prod-1 minutes=70
back-up prod-1
back-up prod-1
minutes-pass prod-1 minutes=70
back-up prod-1
retain-by prod-1 rule=daily keep=2 at_least=1
days-pass prod-1 days=1
back-up prod-1
minutes-pass prod-1 minutes=70
back-up prod-1
back-up prod-1
days-pass prod-1 days=1
back-up prod-1
retain-by prod-1 rule=weekly keep=2 at_least=1
days-pass prod-1 days=11
retain-by prod-1 rule=monthly keep=2 at_least=2
days-pass prod-1 days=22
