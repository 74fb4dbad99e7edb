"""Trains a small neural network to tell two noisy half-moons apart. It needs only the standard library.

The variables `lr`, `seed` and `epochs` set the training, so `muster run --sweep` can vary them.
"""

import json
import math
import os
import random
from pathlib import Path

HIDDEN = 8
Sample = tuple[list[float], int]


def moons(count: int, rng: random.Random) -> list[Sample]:
    """Returns points with their classes. The constant third input is the bias."""
    samples = []
    for number in range(count):
        label = number % 2
        angle = rng.uniform(0, math.pi)
        x, y = math.cos(angle), math.sin(angle)
        if label:
            x, y = 1 - x, 0.5 - y
        samples.append(([x + rng.gauss(0, 0.15), y + rng.gauss(0, 0.15), 1.0], label))
    return samples


def dot(weights: list[float], values: list[float]) -> float:
    return sum(weight * value for weight, value in zip(weights, values))


class Network:
    """One hidden layer with tanh, and a logistic output."""

    def __init__(self, rng: random.Random) -> None:
        self.hidden = [[rng.gauss(0, 1) for _ in range(3)] for _ in range(HIDDEN)]
        self.output = [rng.gauss(0, 0.3) for _ in range(HIDDEN + 1)]

    def forward(self, inputs: list[float]) -> tuple[list[float], float]:
        """Returns the hidden activations and the probability of class 1."""
        activations = [math.tanh(dot(row, inputs)) for row in self.hidden] + [1.0]
        # This form of the logistic function cannot overflow.
        return activations, 0.5 + 0.5 * math.tanh(dot(self.output, activations) / 2)

    def learn(self, inputs: list[float], label: int, rate: float) -> None:
        """Takes one step of gradient descent on the cross-entropy."""
        activations, probability = self.forward(inputs)
        error = probability - label
        for row, weight, activation in zip(self.hidden, self.output, activations):
            gradient = error * weight * (1 - activation**2)
            for column, value in enumerate(inputs):
                row[column] -= rate * gradient * value
        for unit, activation in enumerate(activations):
            self.output[unit] -= rate * error * activation

    def evaluate(self, samples: list[Sample]) -> dict[str, float]:
        chances = []
        for inputs, label in samples:
            _, probability = self.forward(inputs)
            chances.append(probability if label else 1 - probability)
        loss = sum(-math.log(max(chance, 1e-12)) for chance in chances) / len(chances)
        accuracy = sum(chance > 0.5 for chance in chances) / len(chances)
        return {"loss": round(loss, 4), "accuracy": round(accuracy, 4)}


def main() -> None:
    rate = float(os.environ.get("lr", "0.1"))
    epochs = int(os.environ.get("epochs", "30"))
    rng = random.Random(int(os.environ.get("seed", "1")))
    training, validation = moons(400, rng), moons(200, rng)
    network = Network(rng)

    for epoch in range(1, epochs + 1):
        rng.shuffle(training)
        for inputs, label in training:
            network.learn(inputs, label, rate)
        metrics = network.evaluate(validation)
        with Path("metrics.jsonl").open("a") as curves:
            print(json.dumps({"step": epoch, **metrics}), file=curves)
        if epoch % 10 == 0:
            print(f"epoch {epoch}: loss {metrics['loss']}, accuracy {metrics['accuracy']}", flush=True)

    Path("model.json").write_text(json.dumps({"hidden": network.hidden, "output": network.output}) + "\n")
    Path("metrics.json").write_text(json.dumps(network.evaluate(validation)) + "\n")


if __name__ == "__main__":
    main()
