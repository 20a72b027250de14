package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// picturesEnv names a directory for screenshots of the tests. Without it, none are made.
const picturesEnv = "SWARMNET_PICTURES"

// browser is a tab of Chromium on a node of a lab. It uses the DevTools protocol over two pipes, because no route
// leads into the lab.
type browser struct {
	t        *testing.T
	in, out  *os.File
	messages *bufio.Reader
	session  string
	calls    int

	requests []string // URLs
}

type params = map[string]any

func (c cluster) browser(node string) *browser {
	t := c.t
	chromium := interpreter(t, "chromium", "--version")
	stdin, in, err1 := os.Pipe()
	out, stdout, err2 := os.Pipe()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	var process sync.WaitGroup
	t.Cleanup(func() { process.Wait(); in.Close(); out.Close() })
	process.Go(func() {
		defer stdin.Close()
		defer stdout.Close()
		code, err := c.Exec(t.Context(), lab.Command{
			Node: node, Stdin: stdin, Stdout: stdout, Env: []string{"HOME=/run", "TMPDIR=/run"},
			Argv: []string{"sh", "-c", `exec "$@" 3<&0 4>&1 </dev/null >/dev/null`, "sh", chromium,
				"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
				"--disable-component-update", "--disable-sync", "--user-data-dir=/run/chromium", "--hide-scrollbars",
				"--no-sandbox",         // commands on a node run as its root
				"--enable-auto-reload", // as on a desktop, if the request for the page itself fails
				"--remote-debugging-pipe", "about:blank"},
		})
		if t.Context().Err() == nil {
			t.Errorf("Chromium has ended: status %d, %v", code, err)
		}
	})
	b := &browser{t: t, in: in, out: out, messages: bufio.NewReader(out)}
	tab := b.call("Target.createTarget", params{"url": "about:blank"}).TargetID
	b.session = b.call("Target.attachToTarget", params{"targetId": tab, "flatten": true}).SessionID
	for _, domain := range []string{"Network", "Runtime", "Log"} {
		b.call(domain+".enable", params{})
	}
	b.screen(1360, 900, "light")
	return b
}

// devtoolsResult has the fields of all results that the tests use.
type devtoolsResult struct {
	TargetID, SessionID string
	ErrorText           string
	Data                []byte
	Result              struct {
		Value       any
		Description string
	}
}

// call calls a method, and records the events that arrive before its result.
func (b *browser) call(method string, p params) devtoolsResult {
	b.t.Helper()
	b.calls++
	request, err := json.Marshal(params{"id": b.calls, "sessionId": b.session, "method": method, "params": p})
	_, werr := b.in.Write(append(request, 0))
	if err := errors.Join(err, werr, b.out.SetReadDeadline(time.Now().Add(3*testwait.Limit))); err != nil {
		b.t.Fatal(err)
	}
	for {
		text, err := b.messages.ReadString(0)
		if err != nil {
			b.t.Fatalf("%s: %v", method, err)
		}
		m := decode[struct {
			ID     int
			Method string
			Error  any
			Result devtoolsResult
			Params struct {
				Request struct{ URL string }
				Entry   struct{ Source, Level, Text, URL string }
			}
		}](b.t, text[:len(text)-1])
		switch {
		case m.Error != nil && method == "Runtime.evaluate": // the page may be loading again
			m.Result.Result.Description = fmt.Sprint(m.Error)
			return m.Result
		case m.Error != nil:
			b.t.Fatalf("%s: %v", method, m.Error)
		case m.ID == b.calls:
			return m.Result
		case m.Method == "Network.requestWillBeSent":
			b.requests = append(b.requests, m.Params.Request.URL)
		case m.Method == "Runtime.exceptionThrown", m.Params.Entry.Source == "security":
			b.t.Fatalf("the page has an error: %s", text)
		case m.Params.Entry.Level == "error": // failed requests, too
			b.t.Log("console:", m.Params.Entry.Text, m.Params.Entry.URL)
		}
	}
}

// eval returns the value of a JavaScript expression, or the text of its exception. $ and $$ select elements.
func (b *browser) eval(expression string) any {
	b.t.Helper()
	r := b.call("Runtime.evaluate", params{
		"expression": expression, "returnByValue": true, "awaitPromise": true, "includeCommandLineAPI": true,
	}).Result
	if r.Value == nil {
		return r.Description
	}
	return r.Value
}

// await waits until an expression is true.
func (b *browser) await(expression string) time.Duration {
	b.t.Helper()
	return labtest.Eventually(b.t, expression, func() error {
		if v := b.eval(expression); v != true {
			return fmt.Errorf("it is %.3000v", v)
		}
		return nil
	})
}

// shows waits until the text of an element matches a regular expression. White space counts as one space.
func (b *browser) shows(selector, pattern string) time.Duration {
	b.t.Helper()
	return b.await(fmt.Sprintf(`(s => RegExp(%q).test(s) || s)($(%q).innerText.replace(/\s+/g, " "))`, pattern, selector))
}

func (b *browser) open(url string) {
	b.t.Helper()
	if failure := b.call("Page.navigate", params{"url": url}).ErrorText; failure != "" {
		b.t.Log("navigation:", failure)
	}
	b.await(`performance.getEntriesByName("content").length == 1`)
}

// click clicks with the mouse on the first element that matches. It tries again if the element has just moved.
func (b *browser) click(selector string) {
	b.t.Helper()
	const aim = `(e => {
		e.scrollIntoView({block: "center"});
		window.hit = false;
		addEventListener("click", c => (hit = e.contains(c.target)) || c.preventDefault(), {capture: true, once: true});
		const r = e.getBoundingClientRect();
		return {x: r.x + Math.min(r.width / 2, 15), y: r.y + 7, button: "left", clickCount: 1};
	})($(%q))`
	labtest.Eventually(b.t, "a click on "+selector, func() error {
		at, ok := b.eval(fmt.Sprintf(aim, selector)).(params)
		if !ok {
			return errors.New("there is no such element")
		}
		for _, at["type"] = range []string{"mousePressed", "mouseReleased"} {
			b.call("Input.dispatchMouseEvent", at)
		}
		if b.eval("hit") != true {
			return errors.New("another element is in the way")
		}
		return nil
	})
}

// press presses the keys Tab, Enter, Escape and /, and types any other text.
func (b *browser) press(keys ...string) {
	b.t.Helper()
	for _, key := range keys {
		code, ok := map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, "/": 191}[key]
		if !ok {
			b.call("Input.insertText", params{"text": key})
			continue
		}
		p := params{"key": key, "windowsVirtualKeyCode": code, "text": map[string]string{"Enter": "\r", "/": "/"}[key]}
		for _, p["type"] = range []string{"keyDown", "keyUp"} {
			b.call("Input.dispatchKeyEvent", p)
		}
	}
}

func (b *browser) screen(width, height int, scheme string) {
	b.call("Emulation.setDeviceMetricsOverride",
		params{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600})
	b.call("Emulation.setEmulatedMedia", params{"features": []params{{"name": "prefers-color-scheme", "value": scheme}}})
}

// fits checks that the page fits the width of the screen.
func (b *browser) fits() {
	b.t.Helper()
	b.await(`scrollTo(0, 0), $$("html, dialog, .card").every(e => e.scrollWidth <= e.clientWidth)`)
}

// picture saves a screenshot if requested.
func (b *browser) picture(name string) {
	b.t.Helper()
	b.fits()
	if dir := os.Getenv(picturesEnv); dir != "" {
		png := b.call("Page.captureScreenshot", params{}).Data
		if err := os.WriteFile(filepath.Join(dir, "dashboard-"+name+".png"), png, 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
}

// stayedAt fails the test if the page has requested anything outside url.
func (b *browser) stayedAt(url string) {
	b.t.Helper()
	for _, r := range b.requests {
		if !strings.HasPrefix(r, url) {
			b.t.Errorf("a request for %s", r)
		}
	}
}
