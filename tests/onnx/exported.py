"""Trains and exports small models, and writes what onnxruntime answers: exported.py FOLDER"""

import sys
import warnings

import lightgbm
import numpy as np
import onnxmltools
import skl2onnx
import xgboost
from onnxmltools.convert.common import data_types as booster_types
from skl2onnx.common import data_types
from sklearn import (
    calibration,
    cluster,
    compose,
    datasets,
    decomposition,
    discriminant_analysis,
    ensemble,
    feature_selection,
    impute,
    linear_model,
    mixture,
    multiclass,
    naive_bayes,
    neighbors,
    neural_network,
    preprocessing,
    svm,
    tree,
)
from sklearn.feature_extraction import text
from sklearn.pipeline import make_pipeline

import folder

warnings.simplefilter("ignore")
np.random.seed(0)

FEATURES = 8
X, THREE = datasets.make_classification(
    400, FEATURES, n_informative=5, n_classes=3, random_state=0
)
X = X.astype(np.float32)
TRAIN, TEST = slice(0, 300), slice(300, None)
NUMBER = X @ np.arange(FEATURES) / 10 + np.sin(X[:, 0])
TARGETS = {
    "two": (THREE > 0).astype(np.int64) * 5 + 2,
    "three": THREE,
    "named": np.array(["low", "middle", "high"])[THREE],
    "number": NUMBER,
    "numbers": np.stack([NUMBER, X[:, 1] * X[:, 2]], axis=1),
    "none": np.zeros(len(X)),
}
GAPS = np.where(np.random.rand(*X.shape) < 0.15, np.nan, X).astype(np.float32)
CLASSES, NUMBERS = "two three", "number numbers"
FEW = {"n_estimators": 12}
DENSE = {"encode": "onehot-dense", "strategy": "uniform"}

# The name, the targets that it is trained on, and the model.
MODELS = [
    ("logistic", CLASSES + " named", linear_model.LogisticRegression()),
    ("ridge_classifier", CLASSES, linear_model.RidgeClassifier()),
    ("sgd", CLASSES, linear_model.SGDClassifier(loss="modified_huber")),
    ("linear", NUMBERS, linear_model.LinearRegression()),
    ("poisson", "two", linear_model.PoissonRegressor()),
    ("lda", CLASSES, discriminant_analysis.LinearDiscriminantAnalysis()),
    ("bayes", CLASSES, naive_bayes.GaussianNB()),
    ("bernoulli", "three", naive_bayes.BernoulliNB()),
    ("tree", CLASSES + " named", tree.DecisionTreeClassifier()),
    ("tree", NUMBERS, tree.DecisionTreeRegressor()),
    ("forest", CLASSES + " named", ensemble.RandomForestClassifier(13, max_depth=6)),
    ("forest", NUMBERS, ensemble.RandomForestRegressor(**FEW)),
    ("extra_trees", "two", ensemble.ExtraTreesClassifier(13)),
    ("boosting", CLASSES, ensemble.GradientBoostingClassifier(**FEW)),
    ("boosting", "number", ensemble.GradientBoostingRegressor(**FEW)),
    ("adaboost", CLASSES, ensemble.AdaBoostClassifier(n_estimators=5)),
    ("adaboost", "number", ensemble.AdaBoostRegressor(n_estimators=5)),
    ("bagging", "three", ensemble.BaggingClassifier(linear_model.LogisticRegression(), 3)),
    ("isolation", "none", ensemble.IsolationForest(n_estimators=3)),
    ("one_against_rest", "three", multiclass.OneVsRestClassifier(svm.LinearSVC())),
    ("calibrated", "two", calibration.CalibratedClassifierCV(svm.LinearSVC(), cv=2)),
    ("linear_svc", CLASSES, svm.LinearSVC()),
    ("svc", CLASSES + " named", svm.SVC()),
    ("svc_probability", CLASSES, svm.SVC(probability=True)),
    ("svc_linear", CLASSES, svm.SVC(kernel="linear")),
    ("svc_poly", "three", svm.SVC(kernel="poly", coef0=1)),
    ("svc_sigmoid", "two", svm.NuSVC(kernel="sigmoid", nu=0.4)),
    ("svr", "number", svm.SVR()),
    ("one_class", "none", svm.OneClassSVM()),
    ("neighbours", CLASSES + " named", neighbors.KNeighborsClassifier()),
    ("neighbours", NUMBERS, neighbors.KNeighborsRegressor(weights="distance")),
    ("manhattan", "three", neighbors.KNeighborsClassifier(metric="manhattan")),
    ("perceptron", CLASSES, neural_network.MLPClassifier((12,), max_iter=20)),
    ("perceptron", "number", neural_network.MLPRegressor(hidden_layer_sizes=(12,), max_iter=20)),
    ("k_means", "none", cluster.KMeans(4)),
    ("mixture", "none", mixture.GaussianMixture(2, reg_covar=0.1)),
    ("pca", "none", decomposition.PCA(3, whiten=True)),
    ("best", "three", feature_selection.SelectKBest(k=3)),
    ("binarizer", "none", preprocessing.Binarizer(threshold=0.3)),
    ("bins", "none", preprocessing.KBinsDiscretizer(3, **DENSE)),
    ("min_max", "none", preprocessing.MinMaxScaler(clip=True)),
    ("robust", "none", preprocessing.RobustScaler()),
    ("power", "none", preprocessing.PowerTransformer()),
    ("polynomial", "none", preprocessing.PolynomialFeatures()),
    *[(norm, "none", preprocessing.Normalizer(norm)) for norm in ("l1", "l2", "max")],
]


def export(name, model, x, y, opset=21, **options):
    model.fit(x[TRAIN], y[TRAIN])
    converted = skl2onnx.to_onnx(model, x[:1], target_opset={"": opset, "ai.onnx.ml": 3}, **options)
    folder.ask_oracle(sys.argv[1], name, converted, {"X": x[TEST]})


def scikit_learn():
    for name, targets, model in MODELS:
        for target in targets.split():
            export(f"{name}_{target}", model, X, TARGETS[target])
    for opset in (9, 11, 13):
        export(f"neighbours_opset_{opset}", neighbors.KNeighborsRegressor(), X, NUMBER, opset)
        export(f"bayes_opset_{opset}", naive_bayes.GaussianNB(), X, THREE, opset)
    export("forest_gaps", ensemble.RandomForestRegressor(**FEW), GAPS, NUMBER)
    whole = (X * 5).astype(np.int64)
    export("forest_integers", ensemble.RandomForestRegressor(**FEW), whole, NUMBER)
    export("imputer", make_pipeline(impute.SimpleImputer(), linear_model.Ridge()), GAPS, NUMBER)
    for name, model in [
        ("linear", make_pipeline(preprocessing.StandardScaler(), linear_model.Ridge())),
        ("neighbours", neighbors.KNeighborsRegressor()),
    ]:
        export(f"{name}_double", model, X.astype(np.float64), NUMBER)


def columns():
    """A pipeline whose inputs are columns of texts, integers and numbers with gaps."""
    table = np.empty((len(X), 4), dtype=object)
    table[:, 0] = np.array(["rent", "own", "é"])[np.random.randint(3, size=len(X))]
    table[:, 1] = np.array(["a", "b"])[THREE % 2]
    table[:, 2], table[:, 3] = np.random.randint(4, size=len(X)), GAPS[:, 0]
    table[-1, 0] = "unseen"
    steps = compose.make_column_transformer(
        (preprocessing.OneHotEncoder(handle_unknown="ignore"), [0]),
        (preprocessing.OrdinalEncoder(), [1]),
        (preprocessing.OneHotEncoder(drop="first"), [2]),
        (make_pipeline(impute.SimpleImputer(), preprocessing.StandardScaler()), [3]),
    )
    model = make_pipeline(steps, linear_model.LogisticRegression())
    model.fit(table[TRAIN], TARGETS["named"][TRAIN])
    kinds = [
        ("home", data_types.StringTensorType, object),
        ("grade", data_types.StringTensorType, object),
        ("children", data_types.Int64TensorType, np.int64),
        ("income", data_types.FloatTensorType, np.float32),
    ]
    types = [(name, kind([None, 1])) for name, kind, _ in kinds]
    inputs = {name: table[TEST, i : i + 1].astype(of) for i, (name, _, of) in enumerate(kinds)}
    converted = skl2onnx.convert_sklearn(model, initial_types=types, target_opset=21)
    folder.ask_oracle(sys.argv[1], "columns", converted, inputs)


def texts():
    words = "The loan was REPAID late, and a debt is settled; Köln o'clock x_1 2024".split()
    rows = np.array([" ".join(np.random.choice(words, n % 9)) for n in range(60)], object)
    types = [("text", data_types.StringTensorType([None, 1]))]
    for name, vectorizer, options in [
        ("counts", text.CountVectorizer(ngram_range=(1, 3)), {}),
        ("tfidf", text.TfidfVectorizer(), {}),
        ("tfidf_pairs", text.TfidfVectorizer(ngram_range=(2, 2), sublinear_tf=True), {}),
        ("tfidf_stop", text.TfidfVectorizer(stop_words=["the", "is"], binary=True), {}),
        ("tfidf_letters", text.TfidfVectorizer(analyzer="char", ngram_range=(1, 2)), {}),
        ("tfidf_separators", text.TfidfVectorizer(), {"separators": [" ", "[,;']"]}),
    ]:
        model = make_pipeline(vectorizer, linear_model.LogisticRegression())
        model.fit(rows[:40], THREE[:40])
        options = {id(vectorizer): options | {"locale": "C.UTF-8"}}
        converted = skl2onnx.convert_sklearn(
            model, initial_types=types, options=options, target_opset=21
        )
        folder.ask_oracle(sys.argv[1], name, converted, {"text": rows[40:, None]})


def boosters():
    types = [("X", booster_types.FloatTensorType([None, FEATURES]))]
    quiet = {"verbose": -1, "n_jobs": 1, **FEW}
    coded = GAPS.copy()
    coded[:, 0] = (THREE * 3 + np.random.randint(5, size=len(X))) % 11
    for target, y in [("two", THREE % 2), ("three", THREE), ("number", NUMBER)]:
        kind = "Regressor" if target == "number" else "Classifier"
        model = getattr(xgboost, "XGB" + kind)(n_jobs=1, **FEW).fit(GAPS[TRAIN], y[TRAIN])
        converted = onnxmltools.convert_xgboost(model, initial_types=types)
        folder.ask_oracle(sys.argv[1], f"xgboost_{target}", converted, {"X": GAPS[TEST]})
        model = getattr(lightgbm, "LGBM" + kind)(min_data_per_group=5, **quiet)
        model.fit(coded[TRAIN], y[TRAIN], categorical_feature=[0])
        converted = onnxmltools.convert_lightgbm(model, initial_types=types)
        folder.ask_oracle(sys.argv[1], f"lightgbm_{target}", converted, {"X": coded[TEST]})


scikit_learn()
columns()
texts()
boosters()
