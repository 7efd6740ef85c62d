// Package browser uses the pages in a real browser, as people do. Only this file knows the library
// that drives it.
package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/cdproto/systeminfo"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// tab is a page in a browser. Its methods end the test on an error.
type tab struct {
	testing.TB
	ctx context.Context
}

// pageTimeout ends a test whose page does not come.
const pageTimeout = 60 * time.Second

// openTab starts a browser with a fresh profile. The test fails if a page reports an error, or
// breaks its content security policy.
func openTab(t testing.TB, address string) *tab {
	t.Helper()
	browser, err := exec.LookPath("chromium")
	if err != nil {
		fixture.Missing(t, "chromium")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(browser), chromedp.DisableGPU, chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-lcd-text", true),
		chromedp.Flag("disable-component-update", true), chromedp.UserDataDir(t.TempDir()))
	if os.Geteuid() == 0 { // Chromium has no sandbox for root
		options = append(options, chromedp.NoSandbox)
	}
	allocated, end := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(end)
	ctx, closed := chromedp.NewContext(allocated)
	t.Cleanup(closed)
	p := &tab{t, ctx}
	fixture.Check(t, chromedp.Listen(ctx, func(event any) {
		switch e := event.(type) {
		case *runtime.EventExceptionThrown:
			t.Errorf("the page threw: %s", e.ExceptionDetails.Text)
		case *log.EventEntryAdded:
			if strings.Contains(e.Entry.Text, "Content Security Policy") {
				t.Errorf("the page broke its policy: %s", e.Entry.Text)
			}
		}
	}))
	p.do(chromedp.Navigate(address))
	return p
}

// step is something that a browser does and that has no value.
type step = chromedp.Action[chromedp.Void]

func (p *tab) do(steps ...step) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, pageTimeout)
	defer cancel()
	fixture.Check(p, chromedp.Do(ctx, steps...))
}

// eval returns the value of a script.
func eval[T any](p *tab, script string) T {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, pageTimeout)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	fixture.Check(p, err)
	return v
}

// waitText waits until the page shows a text.
func (p *tab) waitText(text string) {
	p.Helper()
	service.RetryUntil(p, "the page shows "+text, func() error {
		shown, _ := chromedp.Run(p.ctx, // there is no response while the page is loaded again
			chromedp.Evaluate[string]("document.body.innerText"))
		if !strings.Contains(shown, text) {
			return fmt.Errorf("it shows %.2000q", shown)
		}
		return nil
	})
}

// focus presses Tab until the thing with a name has the keyboard.
func (p *tab) focus(name string) {
	p.Helper()
	var seen []string
	for range 80 {
		p.do(chromedp.KeyEvent(kb.Tab))
		at := eval[string](p, `(() => { const e = document.activeElement;
			return (e.getAttribute("aria-label") || e.labels?.[0]?.innerText || e.innerText || "").trim() })()`)
		if strings.HasPrefix(at, name) {
			return
		}
		seen = append(seen, at)
	}
	p.Fatalf("the keyboard does not reach %q, only %q", name, seen)
}

// press presses the thing with a name, by keyboard.
func (p *tab) press(name string) {
	p.Helper()
	p.focus(name)
	p.do(chromedp.KeyEvent(kb.Enter))
}

// typeInto writes into the field with a name, by keyboard.
func (p *tab) typeInto(name, text string) {
	p.Helper()
	p.focus(name)
	_, err := chromedp.Call(p.ctx, input.InsertText, input.InsertTextParams{Text: text})
	fixture.Check(p, err)
}

// selectOption takes an option of a list, with the arrow keys. Typing its beginning would depend on
// how fast the keys come.
func (p *tab) selectOption(name, option string) {
	p.Helper()
	p.focus(name)
	service.Wait(p, name+" has options", func() bool { // the page fetches them after it is shown
		return eval[bool](p, "document.activeElement.options.length > 0")
	})
	p.do(chromedp.KeyEvent(kb.Home))
	for range 80 {
		if strings.HasPrefix(eval[string](p, "document.activeElement.selectedOptions[0].text"), option) {
			return
		}
		p.do(chromedp.KeyEvent(kb.ArrowDown))
	}
	p.Fatalf("%s has no option %q", name, option)
}

// movePointer moves the mouse to a place in the window.
func (p *tab) movePointer(x, y float64) {
	p.Helper()
	_, err := chromedp.Call(p.ctx, input.DispatchMouseEvent,
		input.DispatchMouseEventParams{Type: "mouseMoved", X: x, Y: y})
	fixture.Check(p, err)
}

// uploadFile gives a file or a folder to the field for it.
func (p *tab) uploadFile(field, path string) {
	p.Helper()
	p.do(chromedp.SetUploadFiles(field, []string{path}))
}

// cpu returns the seconds that each of the browser's processes has computed so far.
func (p *tab) cpu() map[int64]float64 {
	p.Helper()
	all, err := chromedp.CallBrowser(p.ctx, systeminfo.GetProcessInfo, cdp.Empty{})
	fixture.Check(p, err)
	seconds := map[int64]float64{}
	for _, process := range all.ProcessInfo {
		seconds[process.ID] = process.CPUTime
	}
	return seconds
}

// viewport is how a picture of a page is taken, and examined.
type viewport struct {
	name   string
	width  int64
	scheme string
}

var viewports = []viewport{{"light", 1100, "light"}, {"dark", 1100, "dark"}, {
	"narrow", 320, "light",
}}

// setViewport returns when the page has been drawn for it.
func (p *tab) setViewport(v viewport) {
	p.Helper()
	p.do(chromedp.EmulateViewport(v.width, 900))
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: v.scheme}},
	})
	fixture.Check(p, err)
	eval[bool](p, "new Promise((go) => requestAnimationFrame(() => requestAnimationFrame(() => go(true))))")
}

// auditAccessibility takes pictures of a page, and lets axe-core look for what keeps people out.
func (p *tab) auditAccessibility(page string) {
	p.Helper()
	for _, l := range viewports {
		p.setViewport(l)
		picture, err := chromedp.Run(p.ctx, chromedp.FullScreenshot(100))
		fixture.Check(p, err)
		saveScreenshot(p, page+"-"+l.name+".png", picture)
		p.runAxe(page + ", " + l.name)
		if eval[bool](p, `document.documentElement.scrollWidth > innerWidth ||
			[...document.querySelectorAll("dialog[open]")].some(
				(d) => d.getBoundingClientRect().right > innerWidth)`) {
			p.Errorf("%s, %s: the page scrolls sideways", page, l.name)
		}
	}
	if picture, shown := inManuals[page]; shown && *pictures != "" {
		p.savePicture(picture.name, picture.height)
	}
	p.do(chromedp.EmulateViewport(1100, 900))
}

// root is the folder of the repository.
const root = "../.."

// saveScreenshot writes a picture where people look at it: .cache/screens/index.html shows all.
func saveScreenshot(t testing.TB, name string, picture []byte) {
	dir := filepath.Join(root, ".cache/screens")
	fixture.Check(t, os.MkdirAll(dir, 0o755))
	fixture.Check(t, os.WriteFile(filepath.Join(dir, name), picture, 0o644))
}

func (p *tab) runAxe(where string) {
	p.Helper()
	source, err := os.ReadFile(filepath.Join(root, ".cache/browser/node_modules/axe-core/axe.min.js"))
	if err != nil {
		p.Fatalf("axe-core is missing, `make browser` fetches it: %v", err)
	}
	eval[bool](p, string(source)+"; true")
	type violation struct {
		ID    string `json:"id"`
		Help  string `json:"help"`
		Nodes []struct {
			HTML string `json:"html"`
		} `json:"nodes"`
	}
	found := eval[[]violation](p, "axe.run().then((r) => r.violations.map(({ id, help, nodes }) => ({ id, help, nodes: nodes.map((n) => ({ html: n.html })) })))")
	for _, f := range found {
		p.Errorf("%s: %s: %s: %.300v", where, f.ID, f.Help, f.Nodes)
	}
}
