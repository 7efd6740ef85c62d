package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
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

// network runs the nodes of a release's pods as processes. Pod i has the address 127.0.0.i+1, and
// the Service leads to the first. A mount namespace gives them the cluster's names.
type network struct {
	*release
	port string
}

// withNames begins a script that runs in a mount namespace, in a folder below the release's.
const withNames = "mount --bind ../hosts /etc/hosts\n"

// writeFiles updates the files of all pods, as a kubelet does after a while.
func (n network) writeFiles() {
	for _, p := range n.pods() {
		for name, text := range n.projectFiles(p) {
			if name == "config.json" {
				text = strings.NewReplacer("/etc/concordat", "../"+p.Metadata.Name+"-files",
					"0.0.0.0", podAddress(p)).Replace(text)
			}
			name = filepath.Join(n.dir, p.Metadata.Name+"-files", name)
			must(n.t, os.MkdirAll(filepath.Dir(name), 0o700))
			must(n.t, os.WriteFile(name+".new", []byte(text), 0o600))
			must(n.t, os.Rename(name+".new", name))
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func podAddress(p pod) string {
	return fmt.Sprint("127.0.0.", p.Metadata.Name[len("ledger-")]-'0'+1)
}

// startNodes starts the node of each pod on its volume, with its files read-only.
func (n network) startNodes() (running []context.Context) {
	pods := n.placePods(3)
	n.writeFiles()
	for _, p := range pods {
		volume := cluster{dir: filepath.Join(n.dir, p.Metadata.Name), env: n.env}
		must(n.t, os.MkdirAll(volume.dir, 0o700))
		args := n.expandArgs(p)
		args[1] = strings.Replace(args[1], "/etc/concordat", volume.dir+"-files", 1)
		running = append(running, volume.startDaemon(n.t, "unshare", append([]string{
			"--mount", "bash", "-ec", withNames + `mount --bind -o ro "$PWD-files" "$PWD-files"
				echo $$ > "$PWD.pid"; exec concordat "$@"`, "-",
		}, args...)...))
	}
	return running
}

// awaitNode waits until the node of a pod answers a path with success, and makes the pod ready.
func (n network) awaitNode(running []context.Context, i int, path string) {
	n.t.Helper()
	p := n.pods()[i]
	n.await(p.Metadata.Name+path, func() bool {
		must(n.t, context.Cause(running[i]))
		resp, err := n.client.Get("https://" + podAddress(p) + ":" + n.port + path)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode/100 == 2
	})
	n.setReady(p.Metadata.Name, "True")
}

var portForwarding = regexp.MustCompile(`(?m)^kubectl .* port-forward .*\n`)

// direct has lines of the manual reach the first pod without a forwarded port.
func (n network) direct(lines string) string {
	return strings.NewReplacer("localhost:8000", "127.0.0.1:"+n.port, ":8000", ":"+n.port).
		Replace(portForwarding.ReplaceAllString(lines, ""))
}

// testNodes founds and opens a service as the manual says, deletes all pods, and waits for it.
func testNodes(r *release) {
	if os.Geteuid() != 0 || exec.Command("unshare", "--mount", "true").Run() != nil {
		fixture.Missing(r.t, "root and a mount namespace, for the names of pods")
	}
	_, port, _ := strings.Cut(ports.Address(r.t), ":")
	_, nodePort, _ := strings.Cut(ports.Address(r.t), ":")
	n := network{r, port}
	r.env = append(r.env, "CONCORDAT_URL=https://127.0.0.1:"+port)
	hosts := "127.0.0.1 localhost ledger.nodes.svc\n"
	for i := range 3 {
		hosts += fmt.Sprintf("127.0.0.%d ledger-%d.ledger-nodes.nodes.svc\n", i+1, i)
	}
	r.writeFile(r.t, "hosts", hosts)

	found := r.manual("Install the chart")
	r.do(strings.TrimSpace(found[0]) + " --set ports.rpc=" + port + ",ports.node=" + nodePort)
	running := n.startNodes()
	n.awaitNode(running, 0, "/node/ready/gov")
	r.keepsPods(n.direct(found[1]+found[2]), "")
	n.writeFiles()
	n.awaitNode(running, 1, "/node/ready/gov")
	n.awaitNode(running, 2, "/node/ready/gov")
	r.keepsPods(n.direct(r.manual("Open the service")[0]), "")

	follow := strings.ReplaceAll(n.direct(r.manual("Run followers")[0]), ".ledger.svc", ".nodes.svc")
	r.do("mkdir follower; cp ca_cert.pem alice_* follower")
	follower := cluster{dir: filepath.Join(r.dir, "follower"), env: r.env}
	follower.mustRun(r.t, "", "unshare", "--mount", "bash", "-ec", withNames+strings.TrimSpace(follow)+" --once")
	follower.startDaemon(r.t, "unshare", "--mount", "bash", "-ec", withNames+"exec "+follow)

	r.do("kubectl -n ledger delete pods --all --wait=false; kill -9 $(cat ledger-?.pid)")
	for _, node := range running {
		<-node.Done()
	}
	running = n.startNodes()
	for i := range running {
		n.awaitNode(running, i, "/node/ready/app")
	}
	if got := r.do(n.direct(`curl -sS --cacert ca_cert.pem https://localhost:8000/node/network |
		jq -c '[.service_status, .recovery_count]'`)); got != `["Open",1]`+"\n" {
		r.t.Errorf("the service is %s", got)
	}
}

// testExistingFolder puts the folder of `init service` on a pod's volume, and opens its service.
func testExistingFolder(r *release) {
	address, peer := ports.Address(r.t), ports.Address(r.t)
	r.env = append(r.env, "HOME="+r.dir, "XDG_CONFIG_HOME="+r.dir, "XDG_STATE_HOME="+r.dir)
	r.do("concordat init member alice; concordat init service alice.card --address " + address +
		" --peer-address " + peer)
	install := strings.TrimSpace(r.manual("Run a founded node")[0])
	r.refuse(install+" --set replicas=3", "set replicas=1")
	r.do(install)
	p := r.placePods(1)[0]
	if got := r.get("service/ledger-0", "{..port}") + " " +
		r.get("networkpolicy/ledger", "{.spec.ingress[1]}"); got !=
		`8000 9000 {"ports":[{"port":"node","protocol":"TCP"}]}` {
		r.t.Errorf("other organisations' nodes must reach both ports: %s", got)
	}
	for _, values := range []string{"", "values-snp.yaml", "values-sgx.yaml"} {
		if values != "" {
			r.do(upgrade + "--values node/deploy/chart/" + values)
		}
		if got := r.get("statefulset/ledger", "{..workingDir} {..mountPath} {..args}"); got !=
			`/data /data/node /tmp ["node","--config=node/config.json"]` {
			r.t.Errorf("%s: the folders and arguments are %s", values, got)
		}
	}
	r.do("mkdir data; mv node data/node")
	volume := cluster{dir: filepath.Join(r.dir, "data"), env: r.env}
	node := volume.startDaemon(r.t, absolute(r.t, "../../bin/concordat"), r.expandArgs(p)...)
	awaitReady(r.t, node, "https://"+address+"/node/ready/gov", "")
	r.do("concordat join service.invitation --wait")
}
