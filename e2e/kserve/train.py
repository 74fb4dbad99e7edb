"""Trains a decision tree of the given depth on the iris flowers."""

import json
import os
import sys
from pathlib import Path

import joblib
from sklearn.datasets import load_iris
from sklearn.tree import DecisionTreeClassifier

flowers, species = load_iris(return_X_y=True)
tree = DecisionTreeClassifier(max_depth=int(sys.argv[1]), random_state=0).fit(flowers, species)
output = Path(os.environ["MUSTER_OUTPUT"])
joblib.dump(tree, output / "model.joblib")
(output / "metrics.json").write_text(json.dumps({"accuracy": tree.score(flowers, species)}))
