package cmdutil

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/tests/fixture"
)

func TestOnlyAGivenTimeoutIsATotal(t *testing.T) {
	var f CommitFlags
	c := &cobra.Command{}
	f.AddFlags(c)
	fixture.Equal(t, f.Limit(), "10s without progress")
	fixture.Check(t, c.ParseFlags([]string{"--timeout", "10s"}))
	fixture.Equal(t, f.Limit(), "10s")
}

func TestOnlySlowTransfersArePrinted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		report := TransferPrinter(&out)
		transfer := client.Transfer{Sending: true, Total: 7e6, Began: time.Now()}
		for ; transfer.Done < transfer.Total; transfer.Done += 1e6 {
			report(transfer)
			time.Sleep(time.Second)
		}
		fixture.Equal(t, out.String(), "sent 3.0 of 7.0 MB\nsent 6.0 of 7.0 MB\n")
	})
}
