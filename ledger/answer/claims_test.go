package answer

import (
	"errors"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestClaimsAreEncodedOnTheStack(t *testing.T) {
	claims := Claims{
		App:    App{Kind: KindProgram, Measurement: strings.Repeat("0", 96)},
		Caller: []Credential{{Policy: "user_cert", ID: strings.Repeat("0", 64)}},
		Method: "POST", Target: `/app/é"`, Status: 200,
	}
	var err error
	allocations := testing.AllocsPerRun(10, func() {
		var scratch [1 << 10]byte
		_, err = claims.Append(scratch[:0])
	})
	fixture.NoError(t, err)
	fixture.Equal(t, allocations, 0)
}

func TestOnlyTheClaimsCountForTheirLimit(t *testing.T) {
	var claims Claims
	claims.Target = strings.Repeat("a", MaxClaims-len(fixture.Must(claims.Append(nil))(t)))
	longest := fixture.Must(claims.Append(nil))(t)
	appended := fixture.Must(claims.Append([]byte("prefix")))(t)
	fixture.Equal(t, string(appended), "prefix"+string(longest))

	claims.Target += "a"
	if _, err := claims.Append(nil); !errors.Is(err, ErrUnencodable) {
		t.Errorf("claims of %d bytes: %v", MaxClaims+1, err)
	}
}
