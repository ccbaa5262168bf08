"""The build and start commands in docs/grading.md work, even for a project in a subfolder."""

import re
import shutil
from pathlib import Path

import pytest
from support.grades import SCRIPT, hand_in, marks

from scripts.dev.driver import ROOT

pytestmark = pytest.mark.long

PROGRAMS = {
    "Python": {"master.py": "while True:\n    if input().startswith('get'):\n        print('a:b')\n"},
    "Java": {
        "Master.java": """\
public class Master {
    public static void main(String[] args) {
        var lines = new java.util.Scanner(System.in);
        while (lines.hasNextLine()) {
            if (lines.nextLine().startsWith("get")) System.out.println(Store.get());
        }
    }
}
""",
        "Store.java": 'class Store { static String get() { return "a:b"; } }\n',
    },
    "Go": {
        "go.mod": "module kvs\n\ngo 1.19\n",
        "main.go": """\
package main

import ("bufio"; "fmt"; "os"; "strings")

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "get") { fmt.Println("a:b") }
	}
}
""",
    },
    "Rust": {
        "Cargo.toml": '[package]\nname = "master"\nversion = "0.1.0"\nedition = "2021"\n',
        "src/main.rs": """\
fn main() {
    for line in std::io::stdin().lines() {
        if line.unwrap().starts_with("get") { println!("a:b"); }
    }
}
""",
    },
    "C++": {
        "Makefile": "master: master.cpp\n\t$(CXX) -o master master.cpp\n",
        "master.cpp": """\
#include <iostream>
#include <string>
int main() {
    for (std::string line; std::getline(std::cin, line);) if (line.rfind("get", 0) == 0) std::cout << "a:b\\n";
}
""",
    },
    "Node.js": {
        "package.json": '{"name": "kvs", "version": "1.0.0"}\n',
        "master.js": """\
require("readline").createInterface({ input: process.stdin }).on("line", (line) => {
    if (line.startsWith("get")) console.log("a:b");
});
""",
    },
}
NEEDS = {"Python": "python3", "Java": "javac", "Go": "go", "Rust": "cargo", "C++": "g++", "Node.js": "npm"}

ROW = re.compile(r"^\| ([\w.+]+) \| (?:`(.+?)`)? ?\| (?:`(.+?)`)? ?\|$", re.MULTILINE)
TABLE = (
    (ROOT / "docs" / "grading.md").read_text().partition("| language | `build` | `master` |\n")[2].partition("\n\n")[0]
)


def test_every_language_is_covered() -> None:
    assert [row[1] for row in ROW.finditer(TABLE)] == list(PROGRAMS)


@pytest.mark.parametrize("language", PROGRAMS)
def test_build_and_run(language: str, tmp_path: Path) -> None:
    if not shutil.which(NEEDS[language]):
        pytest.skip(f"needs {NEEDS[language]}")
    build, master = next(row.groups("")[1:] for row in ROW.finditer(TABLE) if row[1] == language)
    settings = f"[defaults]\ntimeout = 100\nbuild = '{build}'\nmaster = '{master}'\n"
    tests = hand_in(tmp_path / "tests", {"one.txt": SCRIPT, "tests.toml": settings})
    hand_in(tmp_path / "ann" / "kvs", PROGRAMS[language])
    (found,) = marks(tests, "--submissions", hand_in(tmp_path / "ann", {"report.pdf": "%PDF"})).values()
    assert found["score"] == 1, found
