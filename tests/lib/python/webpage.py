"""pandod's web page in a browser."""

import base64
import hashlib
import os
import urllib.parse

import browser
from browser import ENTER

SCRIPT = "<script>window.hacked=1</script><img src=x onerror=window.hacked=1>"


class Page(browser.Browser):
    base = None

    def load(self, port, view="tree", scheme="http"):
        self.base = "%s://127.0.0.1:%d/" % (scheme, port)
        self.open("about:blank")
        self.go(view)

    def go(self, view):
        self.open(self.base + "#/" + view)

    def selected(self, path):
        self.until("the pane of " + path,
                   "return document.querySelector('.pane h1')?.textContent === arguments[0]", path)

    def node(self, path):
        self.go("tree" + urllib.parse.quote(path))
        self.selected(path)

    def row(self, path):
        self.until("the row of " + path, "return [...document.querySelectorAll('.row')]"
                   ".some(row => row.dataset.path === arguments[0])", path)

    def edit(self, text):
        self.click("button", "Edit")
        self.type(".editor textarea", text)

    def save(self):
        self.click("button", "Save")
        self.gone(".editor")

    def fill(self, **fields):
        """Sets fields of the dialog, which is quicker than typing."""
        self.run("for (const [name, value] of Object.entries(arguments[1])) arguments[0].elements[name].value = value",
                 self.find("dialog form"), fields)

    def draft(self):
        return self.run("return arguments[0].value", self.find(".editor textarea"))

    def filter(self, **fields):
        """Sets fields of the history's filter. A number is a time in milliseconds."""
        self.run("""
            const [form, fields] = arguments;
            for (const [name, value] of Object.entries(fields)) {
                const text = typeof value === 'number' ? new Date(value).toLocaleString('sv').replace(' ', 'T') : value;
                form.elements[name][typeof value === 'boolean' ? 'checked' : 'value'] = text;
            }
            form.dispatchEvent(new Event('change'))""", self.find(".filters"), fields)

    def changes(self):
        """(kind, path, repeats) of each row."""
        self.find(".card h2", "Changes")
        return [tuple(row) for row in self.run("""
            return [...document.querySelectorAll('.changes tbody tr')].map(row => [row.cells[1].textContent,
                row.cells[2].textContent, parseInt(row.querySelector('.repeats')?.textContent.replace(',', '') ?? 1)])
            """)]

    def relocate(self, action, source, target):
        self.node(source)
        self.click(".heading button", action)
        self.type("[name=to]", target + ENTER)

    def choose_file(self, content):
        """Returns the file's name."""
        name = os.path.join(self.folder, "dump-%d.jsonl" % len(content))
        with open(name, "wb") as file:
            file.write(content)
        self.call("/element/%s/value" % self.find("[type=file]")[browser.ELEMENT], {"text": name})
        return name

    def log_in(self, user, password):
        self.click(".problem button", "Log in")
        self.type("[name=user]", user)
        self.type("[name=password]", password + ENTER)
        self.gone("dialog")


def digest(login):
    return "digest:%s:%s" % (login.split(":")[0], base64.b64encode(hashlib.sha1(login.encode()).digest()).decode())
