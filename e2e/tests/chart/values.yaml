word: first
# Each adds a kind that the hub does not take.
daemon: false
definition: false
