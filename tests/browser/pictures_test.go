package browser

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"flag"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var pictures = flag.String("pictures", "",
	"folder of the repository in which to write the manuals' pictures, docs/pictures")

// inManuals are the pages that other tests examine and that the manuals show, with their heights.
var inManuals = map[string]int{
	"console-new": 760, "console-people": 520, "console-vault": 860,
	"explorer-verdict": 640, "explorer-altered": 720, "explorer-transactions": 640,
	"explorer-rules": 712, "explorer-members": 560, "explorer-check": 380, "explorer-hosted": 560,
	"dev-requests": 960, "dev-transaction": 800, "dev-tables": 480, "welcome": 980,
}

// TestPictures makes the other pictures of the manuals anew: see tests/README.md.
func TestPictures(t *testing.T) {
	if *pictures == "" {
		t.Skip("skipped: -pictures names no folder")
	}
	app := fixture.Must(filepath.Abs(filepath.Join(root, service.Register)))(t)
	s := service.Start(t, service.Options{App: app, Nodes: 3, Members: 3})
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(),
		"carol", keys.ValidForDays(time.Now(), 90))
	fixture.Check(t, err)
	propose(s, 0, "set_user", service.Args{"cert": string(cert)})
	propose(s, 2, "trigger_snapshot", nil)
	p := openConsole(s, "member1")
	p.waitText("2 proposals wait for your vote")
	p.savePicture("proposals", 360)
	p.press("Add user carol")
	p.waitText("Your yes decides")
	p.savePicture("proposal", 1050)
	for i := range 60 { // so that the plots have something to show
		s.Write(s.Leader(), 1+i%20)
		time.Sleep(time.Second)
	}
	p.press("Nodes")
	p.waitText("Transactions committed a second")
	p.savePicture("nodes", 760)
}

// withoutTestFolders makes the paths on a page relative to the test's temporary folder.
const withoutTestFolders = `window.shortened = [];
	for (const all = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT); all.nextNode();) {
		const text = all.currentNode;
		shortened.push([text, text.data]);
		text.data = text.data.replace(/(\/[\w.-]+)+\/Test\w+\/\d+\//g, "");
	}
	true`

// savePicture keeps the upper part of a page as a small picture.
func (p *tab) savePicture(name string, height int) {
	p.Helper()
	width := 800
	if name == "dev-requests" { // it has two columns then
		width = 1100
	}
	p.do(chromedp.EmulateViewport(int64(width), 900))
	// without the frame of the keyboard
	eval[bool](p, "document.activeElement.blur(); scrollTo(0, 0); true")
	eval[bool](p, withoutTestFolders)
	shot, err := chromedp.Run(p.ctx, chromedp.FullScreenshot(100))
	fixture.Check(p, err)
	eval[bool](p, "for (const [text, was] of shortened) text.data = was; true")
	full := fixture.Must(png.Decode(bytes.NewReader(shot)))(p)
	part := full.Bounds().Intersect(image.Rect(0, 0, width, height))
	small := image.NewPaletted(part, dominantColours(full, part))
	draw.Draw(small, part, full, part.Min, draw.Src)
	var out bytes.Buffer
	fixture.Check(p, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small))
	if out.Len() > 60_000 {
		p.Errorf("%s has %d bytes, too many for a manual", name, out.Len())
	}
	dir := filepath.Join(root, *pictures)
	fixture.Check(p, os.MkdirAll(dir, 0o755))
	fixture.Check(p, os.WriteFile(filepath.Join(dir, name+".png"), out.Bytes(), 0o644))
}

// dominantColours returns the colours that a picture has most. Text on a page needs few.
func dominantColours(of image.Image, in image.Rectangle) color.Palette {
	count := map[color.Color]int{}
	for y := in.Min.Y; y < in.Max.Y; y++ {
		for x := in.Min.X; x < in.Max.X; x++ {
			count[of.At(x, y)]++
		}
	}
	var all color.Palette
	for c := range count {
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b color.Color) int { return count[b] - count[a] })
	return all[:min(len(all), 64)]
}
