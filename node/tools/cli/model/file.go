// file.go opens, loads and packs the file of a model.

package model

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/pack"
	"concordat/node/tools/cli/cmdutil"
)

// hashedModel is an open model, packed with its external data, and its digest.
type hashedModel struct {
	*pack.File
	digest string
	size   int64
}

func openHashedModel(name string) (*hashedModel, error) {
	f, err := pack.Open(name)
	if err != nil {
		return nil, err
	}
	h := sha256.New()
	size, err := io.Copy(h, io.NewSectionReader(f, 0, f.Size()))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &hashedModel{f, hex.EncodeToString(h.Sum(nil)), size}, nil
}

// modelName returns the file's name without its ending.
func (f *hashedModel) modelName() string {
	return strings.TrimSuffix(filepath.Base(f.Name()), filepath.Ext(f.Name()))
}

// warnOfExternalData names the further files that become part of a model, since the model chose
// them.
func (a app) warnOfExternalData(f *hashedModel) {
	if files := f.External(); len(files) > 0 {
		a.Warn(fmt.Sprintf("%s includes the external data %q: its digest is that of the file that `concordat model pack` writes", f.Name(), files))
	}
}

// slowLoadWarningDelay is the time after which a command says that it is still loading.
const slowLoadWarningDelay = 3 * time.Second

// loadModel loads the model in a file, as a node with that executor would. "" is the newest.
func (a app) loadModel(ctx context.Context, f *hashedModel, executor string) (*onnx.Model, error) {
	warned := make(chan struct{})
	timer := time.AfterFunc(slowLoadWarningDelay, func() {
		defer close(warned)
		a.Warn(fmt.Sprintf("still loading %s and computing its constants, for at most %s", f.Name(),
			onnx.LoadTimeout))
	})
	m, err := loadBounded(ctx, f, f.size, executor)
	if !timer.Stop() {
		<-warned
	}
	if err != nil {
		return nil, cmdutil.Refused(fmt.Errorf("%s: %w", f.Name(), err))
	}
	return m, nil
}

// loadBounded keeps a small file from taking all time or memory here. Only the nodes know their own
// limit of memory.
func loadBounded(
	ctx context.Context, r io.ReaderAt, size int64, executor string,
) (*onnx.Model, error) {
	bounded, cancel := context.WithTimeout(ctx, onnx.LoadTimeout)
	defer cancel()
	m, err := onnx.Load(bounded, r, size,
		onnx.Limits{Executor: executor, Memory: onnx.DefaultMemory + 4*size})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = fmt.Errorf("the model did not load within the %s that nodes give it",
			onnx.LoadTimeout)
	}
	return m, err
}

func addExecutorFlag(c *cobra.Command, executor *string) {
	c.Flags().StringVar(executor, "executor", onnx.Version,
		"the arithmetic: "+onnx.Version+" or "+onnx.Version1)
}

func (a app) packCmd() *cobra.Command {
	return &cobra.Command{
		Use: "pack MODEL PACKED", Short: "Write a model and its external data into one file",
		Long: "PyTorch writes the weights of MODEL into a second file beside it. The other commands read both as one, and name it by one\n" +
			"digest. This command writes that file, for auditors and other tools. PACKED must not exist yet.",
		Example: "  concordat model pack net.onnx net-packed.onnx",
		Args:    cmdutil.ExactArgs(2, "the model's ONNX file and the file to write"),
		RunE:    func(_ *cobra.Command, args []string) error { return a.runPack(args[0], args[1]) },
	}
}

func (a app) runPack(name, packed string) error {
	f, err := openHashedModel(name)
	if err != nil {
		return err
	}
	defer f.Close()
	to, err := os.OpenFile(packed, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, f)
	if err = errors.Join(err, to.Close()); err != nil {
		return errors.Join(err, os.Remove(packed))
	}
	out := map[string]any{"digest": f.digest, "size": f.size, "external_data": f.External()}
	return a.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "wrote %s with the external data %q\n  digest    %s\n  size      %d bytes\n",
			packed, f.External(), f.digest, f.size)
	})
}
