package browser

import (
	"bytes"
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"flag"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var pictures = flag.String("pictures", "",
	"folder of the repository in which to write the manuals' pictures, docs/pictures")

// inManuals are the pages that other tests examine and that the manuals show: the picture's name,
// and its height.
var inManuals = map[string]struct {
	name   string
	height int
}{
	"console-queue":         {"proposals", 640},
	"console-titled":        {"proposal", 1245},
	"dev-requests":          {"dev-requests", 960},
	"explorer-transactions": {"explorer-transactions", 720},
	"explorer-altered":      {"explorer-altered", 720},
}

// TestPictures makes the other pictures of the manuals anew: see tests/README.md.
func TestPictures(t *testing.T) {
	if *pictures == "" {
		t.Skip("skipped: -pictures names no folder")
	}
	s := startWithOperators(t, "", "north-bank", "south-bank", "west-bank")
	_, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(),
		"carol", keys.ValidForDays(time.Now(), 90))
	fixture.Check(t, err)
	text := fixture.Encode(t, map[string]any{
		"title":   "Carol joins the fraud desk",
		"actions": []service.Action{{Name: "set_user", Args: service.Args{"cert": string(cert)}}},
	})
	c := s.Client(s.Leader())
	id := fixture.Must(c.Propose(t.Context(), s.Member(0), []byte(text)))(t).ID
	fixture.Must(c.Vote(t.Context(), s.Member(0), id, client.BallotYes))(t)
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	load.Go(func() { writeSteadily(ctx, t, c) })
	defer load.Wait()
	defer stop()
	time.Sleep(90 * time.Second) // so that the plots have something to show
	p := openConsole(s, "member1")
	p.waitText("Healthy")
	p.waitText("1 proposal waits for your vote")
	p.waitText("Latency p99 (ms)")
	p.savePicture("console", 862)
	s.AddPending()
	p.press("Nodes")
	p.waitText("Propose to trust")
	p.waitText("Memory (MB)")
	p.savePicture("nodes", 866)
}

// writeSteadily writes some tens of values each second, until the context ends.
func writeSteadily(ctx context.Context, t *testing.T, c *client.Client) {
	for second := 0; ctx.Err() == nil; second++ {
		for i := range 40 + second/10%3*12 {
			a, err := c.Do(ctx, http.MethodPut, fmt.Sprint("/app/register/k", i),
				http.Header{"Content-Type": {"text/plain"}}, []byte("a value"))
			if err == nil {
				err = a.Err()
			}
			if err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
		time.Sleep(time.Second)
	}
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
	const width = 1100
	p.setViewport(viewport{width: width, scheme: "light"})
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
	if out.Len() > 120_000 {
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
	return all[:min(len(all), 256)]
}
