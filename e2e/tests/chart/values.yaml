word: first
# Each adds a kind that the hub does not take.
deployment: false
definition: false
