// models.go copies the sealed files of models. Their keys are in the private part of the ledger, so
// a backup cannot tell which files the service needs. It checks each one against the digest in its
// name; a node checks that name against the ledger.

package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"

	"concordat/ledger/sealed"
)

// Models implements Source.
func (f *Folders) Models(ctx context.Context) (list []Object, err error) {
	for _, dir := range f.ModelDirs {
		files, err := Dir(dir).List(ctx, "")
		if err != nil {
			return nil, fmt.Errorf("a directory of models: %w", err)
		}
		list = append(list, files...)
	}
	return list, nil
}

// Models implements Source. A node of CCF has none.
func (r *Remote) Models(ctx context.Context) (list []Object, err error) {
	var listing struct{ Files map[string]int64 }
	a, err := r.Client.Do(ctx, http.MethodGet, modelRoute.path, nil, nil)
	if err != nil || isNotServed(a) {
		return nil, err
	}
	if err = a.Err(); err == nil {
		err = json.Unmarshal(a.Body, &listing)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", modelRoute.path, err)
	}
	for _, name := range slices.Sorted(maps.Keys(listing.Files)) {
		list = append(list, Object{Name: name, Size: listing.Files[name]})
	}
	return list, nil
}

// copyModels copies the files that the backup lacks. After an error it goes on with the next one.
func (r *jobRun) copyModels(ctx context.Context) error {
	list, err := r.From.Models(ctx)
	if err != nil {
		return err
	}
	stored, err := r.To.List(ctx, modelFolder)
	if err != nil {
		return err
	}
	var have []string
	for _, o := range stored {
		have = append(have, o.Name)
	}
	before := len(r.models)
	for _, o := range list {
		if _, ok := sealed.ParseName(o.Name); !ok {
			continue
		}
		if !slices.Contains(have, o.Name) {
			if failed := r.copyModel(ctx, o); failed != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", o.Name, failed))
				continue
			}
			have = append(have, o.Name)
		}
		if !slices.Contains(r.models, o.Name) {
			r.models = append(r.models, o.Name)
		}
	}
	if err == nil {
		err = checkModelsPresent(r.models, have)
	}
	if len(r.models) == before {
		return err
	}
	return errors.Join(err, r.saveManifest(context.WithoutCancel(ctx)))
}

func (r *jobRun) copyModel(ctx context.Context, o Object) error {
	dir, err := os.MkdirTemp(r.Staging, "model-")
	if err != nil {
		return fmt.Errorf("a folder for temporary files: %w", err)
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, o.Name)
	size, err := fetchToFile(ctx, r.From, o, file)
	if err == nil {
		err = verifyModel(file)
	}
	if errors.Is(err, ErrRefused) {
		err = fmt.Errorf("%w: take the file of another node", err)
	}
	if err == nil {
		err = r.To.Put(ctx, modelFolder+"/"+o.Name, file)
	}
	if err == nil {
		r.result.Models = append(r.result.Models, o.Name)
		r.result.Bytes += size
	}
	return err
}

// badModelAdvice is the advice for a bad file in a backup, when there may be no node left.
const badModelAdvice = "run the backup again, or go on without the model: take its name out of " +
	manifestName

// verifyModel compares a file with the digest in its name.
func verifyModel(file string) error {
	n, _ := sealed.ParseName(filepath.Base(file)) // no file has the digest of a wrong name
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	if err = n.Check(in); errors.Is(err, sealed.ErrDamaged) {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return err
}

// verifyModels checks the files of models, and that those are there that backup.json names.
func (c *checkRun) verifyModels(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(c.versions)) {
		if path.Dir(name) != modelFolder || isStray(name) {
			continue
		}
		ok, err := c.processFile(ctx, name, verifyModel)
		if err != nil {
			return err
		}
		if ok {
			c.verdict.Models = append(c.verdict.Models, path.Base(name))
		}
	}
	for _, model := range c.manifest.Models {
		if name := modelFolder + "/" + model; c.versions[name] == "" {
			c.faults[name] = errors.New(manifestName + " names the model, but its file is missing")
		}
	}
	return nil
}

// findModel returns a source's file of a model.
func findModel(ctx context.Context, from Source, name string) (Object, error) {
	list, err := from.Models(ctx)
	if i := slices.IndexFunc(list, func(o Object) bool { return o.Name == name }); i >= 0 {
		return list[i], nil
	}
	return Object{}, cmp.Or(err, ErrNotFound)
}
