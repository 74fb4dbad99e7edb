"""Serves the model in /mnt/models with Transformers, under the two paths of OpenAI's API that a chat needs."""

import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

from transformers import AutoModelForCausalLM, AutoTokenizer

tokenizer = AutoTokenizer.from_pretrained("/mnt/models")
model = AutoModelForCausalLM.from_pretrained("/mnt/models", dtype="float32")


class Handler(BaseHTTPRequestHandler):
    def answer(self, body: dict[str, Any]) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self) -> None:
        self.answer({"object": "list", "data": []})

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        prompt = tokenizer.apply_chat_template(request["messages"], add_generation_prompt=True, return_tensors="pt")
        length = prompt["input_ids"].shape[1]
        tokens = model.generate(**prompt, max_new_tokens=request.get("max_tokens", 32))[0, length:]
        message = {"role": "assistant", "content": tokenizer.decode(tokens, skip_special_tokens=True)}
        usage = {"prompt_tokens": length, "completion_tokens": len(tokens), "total_tokens": length + len(tokens)}
        self.answer({"model": request["model"], "choices": [{"index": 0, "message": message}], "usage": usage})


HTTPServer((os.environ.get("HOST", ""), int(os.environ["PORT"])), Handler).serve_forever()
