# Its days count from the discovery of the damage.
setup prod-1 keep=6
days-pass prod-1 days=6
damage-object prod-1 file=snapshot how=rots age=5
verify prod-1 age=5
days-pass prod-1 days=5
