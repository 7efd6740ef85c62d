package server

import (
	"bytes"
	"testing"
)

func TestEachByteOfAResponseHeaderIsChecked(t *testing.T) {
	for length := range 12 {
		for at := range length {
			for c := range 256 {
				value := bytes.Repeat([]byte("v"), length)
				value[at] = byte(c)
				err := checkField(&Field{Name: "n", Value: string(value)})
				control := c < ' ' && c != '\t' || c == 0x7f
				if (err != nil) != control {
					t.Fatalf("%q: %v", value, err)
				}
			}
		}
	}
}
