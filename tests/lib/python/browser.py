"""Headless Chromium, driven over WebDriver's HTTP protocol. It can reach nothing but loopback."""

import base64
import json
import os
import shutil
import subprocess
import tempfile

import pandotest
import web
import zkwire

ENTER, ESCAPE, CONTROL, DELETE, END = "\ue007", "\ue00c", "\ue009", "\ue017", "\ue010"
LEFT, UP, RIGHT, DOWN = "\ue012", "\ue013", "\ue014", "\ue015"
ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
PATIENCE = 180
FLAGS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
         "--disable-component-update", "--disable-extensions", "--disable-smooth-scrolling", "--in-process-gpu",
         "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,SpareRendererForSitePerProcess",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


class DriverError(Exception):
    pass


def missing():
    return not (shutil.which("chromium") and shutil.which("chromedriver"))


class Browser:
    """Usable in `with`. Whatever looks for an element waits until it is there. With a pki.CA and a pki.Identity as
    `certificates`, it trusts the one and presents the other."""

    def __init__(self, size=(1000, 900), certificates=None):
        self.folder = tempfile.mkdtemp(prefix="pando-test-")
        preferences = self._install(*certificates) if certificates else {}
        self.port, self.session = pandotest.free_port(), ""
        places = {name: self.folder for name in ("HOME", "TMPDIR", "XDG_CONFIG_HOME", "XDG_CACHE_HOME")}
        self.driver = subprocess.Popen(["chromedriver", "--port=%d" % self.port], env={**os.environ, **places},
                                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        output = pandotest.Output(self.driver.stdout)
        try:
            if output.wait_line(lambda line: "started successfully" in line, PATIENCE) is None:
                raise DriverError("chromedriver does not start: " + output.text())
            options = {"binary": shutil.which("chromium"), "args": FLAGS + ["--window-size=%d,%d" % size],
                       "prefs": preferences}
            wanted = {"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"},
                      "timeouts": {"script": PATIENCE * 1000}}
            self.session = "/session/" + self.call("/session", {"capabilities": {"alwaysMatch": wanted}})["sessionId"]
        except BaseException:
            self.close()
            raise

    def _install(self, ca, identity):
        """Returns the preferences with which the browser does not ask for a certificate."""
        store = os.path.join(self.folder, ".pki", "nssdb")
        os.makedirs(store)
        for words in (["certutil", "-N", "--empty-password"],
                      ["certutil", "-A", "-n", "ca", "-t", "C,,", "-i", ca.cert],
                      ["pk12util", "-i", identity.pkcs12("password"), "-W", "password"]):
            subprocess.run([*words, "-d", "sql:" + store], check=True, capture_output=True)
        return {"profile.content_settings.exceptions.auto_select_certificate": {"*,*": {"setting": {"filters": [{}]}}}}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        try:
            if self.session:
                self.call("", method="DELETE")
        finally:
            self.driver.kill()
            self.driver.wait()
            shutil.rmtree(self.folder, ignore_errors=True)

    def call(self, path, body=None, method="GET"):
        reply = web.Port(self.port, patience=PATIENCE).request(
            method if body is None else "POST", self.session + path, body=None if body is None else json.dumps(body))
        value = reply.json["value"]
        if reply.status != 200:
            raise DriverError(value["message"])
        return value

    def open(self, url):
        self.call("/url", {"url": url})

    def run(self, script, *args):
        """The value of a function's body; a promise is awaited."""
        return self.call("/execute/sync", {"script": script, "args": args})

    def devtools(self, command, **params):
        return self.call("/goog/cdp/execute", {"cmd": command, "params": params})

    def until(self, what, script, *args):
        """The first true value of a function's body. It is polled in the page, which costs far less than from here."""
        value = self.run("""
            const probe = () => { %s }, deadline = performance.now() + %d;
            return new Promise(function poll(resolve) {
                const value = probe();
                if (value || performance.now() > deadline) resolve(value);
                else setTimeout(poll, 50, resolve);
            })""" % (script, zkwire.PATIENCE * 1000), *args)
        assert value, "waited in vain for %s; the page says: %s" % (what, self.texts("body")[0][:2000])
        return value

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])].map(e => e.innerText)", selector)

    def find(self, selector, text=""):
        """The first visible, enabled element that matches and contains the text."""
        return self.until("%s with %r" % (selector, text), """
            return [...document.querySelectorAll(arguments[0])]
                .find(e => e.checkVisibility() && !e.disabled && e.textContent.includes(arguments[1]))""",
                          selector, text)

    def text(self, selector, text=""):
        return self.run("return arguments[0].textContent", self.find(selector, text))

    def gone(self, selector):
        self.until("the end of " + selector, "return !document.querySelector(arguments[0])", selector)

    def click(self, selector, text=""):
        """In one step with the search, since a live page may move the element between two."""
        self.until("%s with %r to click" % (selector, text), """
            const found = [...document.querySelectorAll(arguments[0])]
                .find(e => e.checkVisibility() && !e.disabled && e.textContent.includes(arguments[1]));
            found?.click();
            return found !== undefined""", selector, text)

    def type(self, selector, text):
        """Replaces a field's text."""
        self.call("/element/%s/value" % self.find(selector)[ELEMENT], {"text": CONTROL + "a\ue000" + DELETE + text})

    def press(self, keys, held=""):
        """Sends keys to whatever has the focus."""
        strokes = [("keyDown", key) for key in held] + [(kind, key) for key in keys for kind in ("keyDown", "keyUp")]
        actions = [{"type": kind, "value": key} for kind, key in strokes + [("keyUp", key) for key in held]]
        self.call("/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def errors(self):
        """What the console has had since the last call, without the failed requests."""
        return [entry["message"] for entry in self.call("/se/log", {"type": "browser"})
                if entry["level"] == "SEVERE" and entry["source"] != "network"]

    def screenshot(self, path):
        with open(path, "wb") as out:
            out.write(base64.b64decode(self.call("/screenshot")))
