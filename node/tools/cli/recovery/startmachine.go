// startmachine.go prepares a recovery in a machine image, whose node takes no flags.

package recovery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/founding"
	"concordat/node/tools/nodeline"
	"concordat/node/tools/recoveryplan"
)

// isMachine reports whether the node runs from a data disk.
func (s *start) isMachine() bool {
	line, on := nodeline.Line(s.nodeLine), s.folder.Code.Platform
	if len(line) == 0 {
		line = nodeline.Folder(".").Peek()
	}
	return line.RunsImage() || len(line) == 0 && on != platform.Virtual && on != platform.SGX
}

func (s *start) prepareMachine(ctx context.Context, known recoveryplan.Options) error {
	if err := s.prepareLedger(ctx, known); err != nil {
		return err
	}
	dir, err := writeRecoveringFolder()
	if err == nil { // no node runs on this folder's own files, so none would drop a keyring there
		err = s.best.Keyring.CopyTo(filepath.Join(dir, nodeKeyringDir()))
	}
	if err != nil {
		return err
	}
	return s.Print(map[string]string{"folder": dir}, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s: run `concordat image disk` there, and boot that disk once\n"+
			"when the other nodes are back, replace it with a disk from this folder, and run `concordat up`\n", dir)
		if s.best.Keyring != nil {
			fmt.Fprintf(w, "then delete %s and that disk: no later erasure reaches their copies of the keyring\n", dir)
		}
		s.writeNext(w)
	})
}

// writeRecoveringFolder copies the node's folder into a new one, with command.type Recover.
func writeRecoveringFolder() (string, error) {
	text, err := textfile.ReadJSON(founding.NodeConfigFile, textfile.MaxTextSize)
	if err != nil {
		return "", err
	}
	var config map[string]any
	if err := json.Unmarshal(text, &config); err != nil {
		return "", fmt.Errorf("%s: %w", founding.NodeConfigFile, err)
	}
	command, _ := config["command"].(map[string]any)
	section, ok := command["recover"].(map[string]any)
	if !ok {
		return "", fmt.Errorf("%s has no command.recover: move it away, and this command writes another", founding.NodeConfigFile)
	}
	command["type"], section["previous_service_identity_file"] = "Recover", previousCertFile
	text, _ = json.MarshalIndent(config, "", "  ") // it was JSON
	dir, err := os.MkdirTemp(".", "recovery-")
	if err != nil {
		return "", err
	}
	err = os.CopyFS(filepath.Join(dir, founding.NodeDir), os.DirFS(founding.NodeDir))
	if err != nil {
		return "", err
	}
	return dir, cmdutil.WriteOutputFile(filepath.Join(dir, founding.NodeConfigFile), text, 0o644)
}
