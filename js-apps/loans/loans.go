// Package loans has the sample application that asks a model, for programs and tests.
package loans

import (
	"embed"
	"io/fs"
)

//go:embed app.json src models
var files embed.FS

// App returns the application folder in the layout for bundle.Read, with its folder of models.
func App() fs.FS { return files }
