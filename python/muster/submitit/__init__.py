"""The plugin behind `submitit.AutoExecutor(folder, cluster="muster")`.

submitit expects a disk that the program and its jobs share. Pods have none, so this plugin moves the files:

    executor -> bundle -> start -> pod -> submitit's own runner, once for each task
                                    |  saves: the changed files reach the next pod after an interruption
    job <- tracker <- delivery <----+  the changed files come back at the end

submitit imports `executor` and `environment` in every program, also in those that never use Muster.
"""
