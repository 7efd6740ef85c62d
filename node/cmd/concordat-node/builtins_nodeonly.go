//go:build nodeonly

package main

import "concordat/node/builtins"

// Without the tag, package app would bring the tools along.
func init() {
	for _, b := range builtins.All() {
		offered = append(offered, b.Native())
	}
}
