# No roll-up had recorded the base yet, so its points vanished without a gap.
setup prod-1 keep=3 slow=1 log=1
rollup-fails prod-1 effect=is-denied call=25
back-up-after-write prod-1
damage-object prod-1 file=snapshot how=truncated age=0
restore-to-point prod-1 percent=100
