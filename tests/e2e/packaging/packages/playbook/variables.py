#!/usr/bin/python3
"""variables.py DIRECTORY checks the variables of the playbooks in that directory.

A playbook's variable hides the inventory's variable of the same name, so each must begin with _assent_.
Ansible's error for a template quotes the values that it was evaluating, so only a task with no_log may evaluate
a secret setting.
"""

import sys
from pathlib import Path

import jinja2
import yaml
from jinja2 import nodes

PREFIX = "_assent_"
SECRET_SETTINGS = {"assent_databases", "assent_metrics_token"}
BUILT_IN = {"dict", "groups", "hostvars", "inventory_hostname", "lookup", "now", "omit", "query"}
CONDITIONS = {"when", "that", "until", "failed_when", "changed_when"}
SECTIONS = {"tasks", "block", "rescue", "always"}


def find_names(value, is_condition=False):
    """Yields each variable in the templates of a YAML value, as a node of Jinja's."""
    if isinstance(value, dict):
        for key, member in value.items():
            yield from find_names(member, key in CONDITIONS)
    elif isinstance(value, list):
        for member in value:
            yield from find_names(member, is_condition)
    elif isinstance(value, str):
        template = "{{ " + value + " }}" if is_condition else value
        yield from jinja2.Environment().parse(template).find_all(nodes.Name)


def read_names(value):
    return {name.name for name in find_names(value) if name.ctx == "load"}


def list_tasks(tasks):
    """Yields each play, block and task, without the tasks that it contains."""
    for task in tasks:
        yield {key: value for key, value in task.items() if key not in SECTIONS}
        for section in SECTIONS:
            yield from list_tasks(task.get(section, []))


class Playbooks:
    def __init__(self, directory):
        self.parts = []  # pairs of a place and a task; a file of variables counts as a task
        for path in sorted(directory.glob("vars*.yml")):
            self.parts.append((path, {"vars": yaml.safe_load(path.read_text())}))
        for path in [directory / "assent.yml", directory / "restore.yml", *directory.glob("tasks/**/*.yml")]:
            for task in list_tasks(yaml.safe_load(path.read_text())):
                self.parts.append((f"{path}: {task['name']}", task))
        self.lazy = [pair for _, task in self.parts for pair in task.get("vars", {}).items()]
        self.facts = {name for _, task in self.parts for name in self.list_facts(task)}
        self.defined = {name for _, task in self.parts for name in self.list_definitions(task)}
        self.settings = set(dict(self.lazy)[PREFIX + "known_variables"])
        self.secrets = self.find_secrets()

    @staticmethod
    def list_facts(task):
        return [*task.get("ansible.builtin.set_fact", {}), *([task["register"]] if "register" in task else [])]

    def list_definitions(self, task):
        names = [*task.get("vars", {}), *self.list_facts(task)]
        if any(key == "loop" or key.startswith("with_") for key in task):
            names.append(task.get("loop_control", {}).get("loop_var", "item"))
            if "index_var" in task.get("loop_control", {}):
                names.append(task["loop_control"]["index_var"])
        return names + [name.name for name in find_names(task) if name.ctx != "load"]

    def find_secrets(self):
        """Returns the secret settings, and the variables whose evaluation reaches one."""
        secrets = set(SECRET_SETTINGS)
        while more := {name for name, value in self.lazy if read_names(value) & secrets} - secrets:
            secrets |= more
        return secrets

    def find_faults(self, task):
        for name in self.list_definitions(task):
            if not name.startswith((PREFIX, "ansible_")):
                yield f"{name} would hide a variable of the inventory. Begin its name with {PREFIX}."
        for name in sorted(self.facts.intersection(task.get("vars", {}))):
            yield f"a fact of the same name would hide {name}. Rename one of them."
        for name in sorted(read_names(task) - self.defined - self.settings - BUILT_IN):
            if not name.startswith("ansible_"):
                yield f"nothing defines {name}."
        if task.get("no_log") is not True:
            for name in sorted(self.secrets & read_names({**task, "vars": None})):
                yield f"a failure could print the secrets in {name}. Set no_log."


def main():
    playbooks = Playbooks(Path(sys.argv[1]))
    faults = [f"FAILED  {place}: {fault}"
              for place, task in playbooks.parts for fault in playbooks.find_faults(task)]
    print("\n".join(faults) or f"ok      {len(playbooks.defined)} variables of the playbooks")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
