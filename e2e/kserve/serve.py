"""Serves the model in /mnt/models with KServe's own server."""

import joblib
import kserve


class Iris(kserve.Model):
    def __init__(self):
        super().__init__("iris")
        self.tree = joblib.load("/mnt/models/model.joblib")
        self.ready = True

    def predict(self, payload, headers=None):
        return {"predictions": self.tree.predict(payload["instances"]).tolist()}


if __name__ == "__main__":
    kserve.ModelServer(enable_grpc=False).start([Iris()])
