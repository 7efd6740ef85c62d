// Package jsapps has the TypeScript declarations of what applications and their tests see.
package jsapps

import "embed"

// Types are the files that `concordat app new` writes. tests/npm holds them to the engine.
//
//go:embed concordat.d.ts types/*.d.ts
var Types embed.FS
