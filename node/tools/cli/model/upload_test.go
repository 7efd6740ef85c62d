package model

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/tests/fixture"
)

func TestOnlyANewPartIsProgressOfAnUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, timer := silence.WithTimeout(t.Context(), time.Hour)
		defer timer.Stop()
		var printed int64
		parts := &uploadProgress{
			file: strings.NewReader("model"), timer: timer,
			print: func(sent client.Transfer) { printed = sent.Done },
		}
		for _, at := range []int64{1, 2, 3, 3} {
			time.Sleep(50 * time.Minute)
			fixture.Must(parts.ReadAt(make([]byte, 1), at))(t)
		}
		<-ctx.Done()
		fixture.Equal(t, time.Since(began), 150*time.Minute+time.Hour)
		fixture.Equal(t, printed, 3)
	})
}
