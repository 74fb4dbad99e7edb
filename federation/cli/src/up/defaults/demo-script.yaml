# The teams and jobs of `muster up --demo`; `demo/script.rs` describes the fields.
teams:
- {name: vision, cohort: research, gpus: 48, budget: "60000"}
- {name: language, cohort: research, gpus: 48, budget: "4000"}
- {name: speech, cohort: product, gpus: 32, budget: "20000"}
# Its first job spends this within seconds, so that later ones wait for money.
- {name: sandbox, cohort: product, gpus: 8, budget: "0.02"}

unreachable: sim-paris-2

transfer: {team: speech, dataset: recordings, mib: 32, from: sim-berlin-2, to: sim-gcp}

moved:
  {team: vision, name: train-detector, project: detection, gpus: 8, dataset: scans, activity: "78:40s,93:50s,85:30s,91",
   log: "resuming from the last checkpoint\nepoch 12: loss 0.412, mAP 0.571\nepoch 13: loss 0.398, mAP 0.583"}

jobs:
- {team: language, name: pretrain-13b, project: base-model, pods: 4, gpus: 8, dataset: web-text, activity: "40:10s,97",
   log: "32 ranks joined\nstep 41200: loss 2.114, 183k tokens/s\nstep 41300: loss 2.109, 184k tokens/s"}
- {team: language, name: finetune-chat, kind: JobSet, project: assistant, pods: 2, gpus: 8, model: NVIDIA-H100-80GB-HBM3,
   activity: "88:1m,72:20s,90", log: "16 ranks joined\nstep 900: loss 0.873"}
- {team: language, name: reward-model, project: assistant, gpus: 8, priority: background, activity: "61",
   log: "step 3100: accuracy 0.742"}
- {team: language, name: tokenize-corpus, project: base-model, gpus: 1, model: NVIDIA-L4, seconds: 2, log: "wrote 512 shards"}
- {team: vision, name: segment-3d, project: segmentation, gpus: 4, dataset: scans, activity: "35:30s,58:1m,47",
   log: "epoch 3: dice 0.81\nthe data loader is slower than the GPUs"}
- {team: vision, name: embed-images, project: search, completions: 600, pods: 10, gpus: 1, model: NVIDIA-L4, seconds: 20,
   activity: "82", log: "embedded 250,000 images"}
- {team: vision, name: debug-session, project: detection, gpus: 4, activity: "0", log: "waiting for a debugger"}
- {team: vision, name: train-large-batch, project: detection, gpus: 2, seconds: 2, exitCode: 1,
   log: "batch size 512\nepoch 1: step 1\nRuntimeError: CUDA out of memory. Tried to allocate 9.50 GiB"}
- {team: speech, name: train-recognizer, project: dictation, gpus: 8, activity: "86:45s,94", log: "epoch 7: word error rate 6.1 %"}
- {team: speech, name: notebook, project: voices, gpus: 2, activity: "0", log: "the notebook server is running"}
- {team: sandbox, name: forgotten-shell, project: tutorial, gpus: 4, model: NVIDIA-H100-80GB-HBM3, activity: "0"}

later:
- {team: language, name: pretrain-70b, project: base-model, pods: 6, gpus: 8, dataset: web-text}
- {team: language, name: distill-small, project: assistant, pods: 4, gpus: 8, priority: background}
- {team: speech, name: try-new-gpus, project: voices, gpus: 2, model: NVIDIA-B200}
- {team: vision, name: evaluate, schedule: "* * * * *", project: detection, gpus: 2, seconds: 35, activity: "70", log: "mAP 0.583"}
- {team: speech, name: transcribe, schedule: "* * * * *", project: dictation, completions: 24, pods: 4, gpus: 1, model: NVIDIA-L4,
   seconds: 13, activity: "66", log: "transcribed 40 hours"}
- {team: language, name: benchmark, schedule: "*/2 * * * *", project: assistant, gpus: 4, model: NVIDIA-H100-80GB-HBM3, seconds: 80,
   log: "score 71.4"}
- {team: speech, name: export-model, schedule: "*/10 * * * *", project: voices, gpus: 1, seconds: 8, exitCode: 2,
   log: "loading the checkpoint\nerror: the operator stft cannot be exported"}
- {team: sandbox, name: first-steps, schedule: "* * * * *", project: tutorial, gpus: 1, model: NVIDIA-L4, seconds: 30}
