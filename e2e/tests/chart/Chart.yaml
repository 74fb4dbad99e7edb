apiVersion: v2
name: demo
description: A job and the objects that charts usually have beside one.
version: 1.0.0
