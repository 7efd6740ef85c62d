package deploy

import (
	"net/http"
	"strings"
)

// container is what the tests read of a pod's container.
type container struct {
	Args    []string
	EnvFrom []struct{ ConfigMapRef reference }
}

type reference struct {
	Name     string
	Optional bool
	Items    []struct {
		Key, Path string
		FieldRef  struct{ FieldPath string }
	}
}

// source is a part of a projected volume.
type source struct{ ConfigMap, Secret, DownwardAPI reference }

type configMap struct {
	Data       map[string]string
	BinaryData map[string][]byte
}

func (r *release) readConfigMap(ref reference) (m configMap) {
	r.t.Helper()
	path := "/api/v1/NS/configmaps/" + ref.Name
	if status, _ := r.request("GET", path, ""); status != http.StatusNotFound || !ref.Optional {
		r.call("GET", path, "", &m)
	}
	return m
}

// projectFiles returns the files that a kubelet would give a pod now.
func (r *release) projectFiles(p pod) map[string]string {
	r.t.Helper()
	files := map[string]string{}
	for _, volume := range p.Spec.Volumes {
		for _, s := range volume.Projected.Sources {
			if s.ConfigMap.Name != "" {
				m := r.readConfigMap(s.ConfigMap)
				for name, text := range m.Data {
					files[name] = text
				}
				for name, text := range m.BinaryData {
					files[name] = string(text)
				}
			}
			for _, item := range s.Secret.Items {
				var secret struct{ Data map[string][]byte }
				r.call("GET", "/api/v1/NS/secrets/"+s.Secret.Name, "", &secret)
				files[item.Path] = string(secret.Data[item.Key])
			}
			for _, item := range s.DownwardAPI.Items {
				files[item.Path] = p.Metadata.Annotations[strings.Split(item.FieldRef.FieldPath,
					"'")[1]]
			}
		}
	}
	return files
}

// expandArgs returns the arguments with which a kubelet would start a pod's container now.
func (r *release) expandArgs(p pod) (args []string) {
	r.t.Helper()
	env := map[string]string{"POD_NAME": p.Metadata.Name}
	for _, from := range p.Spec.Containers[0].EnvFrom {
		for name, value := range r.readConfigMap(from.ConfigMapRef).Data {
			env[name] = value
		}
	}
	for _, arg := range p.Spec.Containers[0].Args {
		for name, value := range env {
			arg = strings.ReplaceAll(arg, "$("+name+")", value)
		}
		args = append(args, arg)
	}
	return args
}
