"""`pando config import --spring` reads random scalars as SnakeYAML does."""

import json
import pathlib
import random
import shutil
import subprocess
import tempfile

import pytest

import command
import jvm
import pandotest

pytestmark = pytest.mark.interop

JARS = jvm.debian("snakeyaml")
PARTS = [*"0011789_..ef", "00", "0x", "0b", "e-", "E+", ":5", ":30", ":60", "1234567"]
CHOSEN = ["yes", "No", "oN", "OFF", "y", ".inf", "-.INF", ".NaN", "-.nan", "11:22:33:44:55:06", "0x" + "f" * 90,
          "0.30000000000000004", "9999999.0", "1e7", "0.001", "0.0009", "-0", "-0.0", "5e-324"]


def is_longer_form(theirs, ours):
    """Before release 19, Java printed some doubles with needless digits."""
    return "E" in theirs and "E" in ours and len(theirs) > 17 and float(theirs) == float(ours)


@pytest.fixture(scope="module", autouse=True)
def prerequisites():
    if shutil.which("java") is None or not pathlib.Path(JARS[0]).exists():
        pandotest.skip("java and libyaml-snake-java")


def test_scalars(t):
    dice = random.Random(1)
    texts = CHOSEN + [dice.choice(("", "", "-", "+")) + "".join(dice.choices(PARTS, k=dice.randint(1, 5)))
                      for _ in range(6000)]
    java = jvm.command(str(pathlib.Path(__file__).with_name("YamlScalars.java")), class_path=JARS)
    answers = subprocess.run(java, input="\n".join(texts), stdout=subprocess.PIPE, text=True, check=True).stdout.split()
    expected = {text: answer for text, answer in zip(texts, answers, strict=True) if answer != "?"}
    t.ok(sum(text != answer for text, answer in expected.items()) > 500, "many are converted")
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "a.yml").write_text("k:\n" + "".join(f"- {text}\n" for text in expected), "utf-8")
        rows = command.expect(t, command.pando("-o", "json", "config", "import", "--spring", "-n", directory), 0)
    values = (json.loads(row)["value"] for row in rows.splitlines())
    t.eq([(text, theirs, ours) for (text, theirs), ours in zip(expected.items(), values, strict=True)
          if theirs != ours and not is_longer_form(theirs, ours)], [], "differences")
