//go:build integration

package libraries

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/fixture/ports"
	"concordat/tests/service"
)

// nginxConfig ends TLS, and leaves the buffer for a response's headers at its usual 4 kB. Callers
// share its connections to the nodes.
const nginxConfig = `daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off;
	client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp;
	uwsgi_temp_path temp; scgi_temp_path temp;
	upstream nodes { %s keepalive 16; }
	server {
		listen %s ssl; ssl_certificate nginx.pem; ssl_certificate_key nginx.pem;
		location / {
			proxy_pass https://nodes; proxy_ssl_protocols TLSv1.3; proxy_buffer_size 4k;
			proxy_http_version 1.1; proxy_set_header Connection ""; proxy_next_upstream off;
		}
	}
}`

// haproxyConfig passes TLS through to the nodes that are ready, as the manual recommends.
const haproxyConfig = `global
	maxconn 100
listen nodes
	mode tcp
	timeout connect 5s
	timeout client 1m
	timeout server 1m
	option httpchk GET /node/ready/app
	default-server check check-ssl verify none inter 1s fall 1 rise 1
%s	bind %s
`

// startProxy runs a command in a folder with its configuration, and returns the proxy's URL.
func (b *bank) startProxy(t *testing.T, p *program, frame, upstream string) string {
	address, nodes := ports.Address(t), ""
	for _, o := range b.orgs {
		nodes += fmt.Sprintf(upstream, o.Name, o.Address)
	}
	fixture.Write(t, p.dir+"/config", fmt.Sprintf(frame, nodes, address))
	p.run(t)
	service.RetryUntil(t, p.name+" listens", func() error {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return c.Close()
	})
	return "https://" + address
}

// behindProxies returns a program of each library behind nginx, and one behind HAProxy.
func (b *bank) behindProxies(t *testing.T, programs []*program) (proxied []*program) {
	nginx, haproxy, dir := b.config, b.config, t.TempDir()
	authority := pki.Authority(t, "the bank's own authority")
	host := pki.Host(t, "nginx", authority)
	fixture.Write(t, dir+"/nginx.pem", string(host.PEM)+string(fixture.Must(host.Key.PEM())(t)))
	nginx.CA = fixture.Save(t, "both.pem", string(authority.PEM)+string(fixture.File(t, b.config.CA)))
	nginx.URLs = []string{b.startProxy(t, &program{name: "nginx", dir: dir,
		args: []string{"nginx", "-e", "stderr", "-p", dir, "-c", "config"},
	}, nginxConfig, "server %[2]s max_fails=0; # %[1]s\n")}
	haproxy.URLs = []string{b.startProxy(t, &program{name: "haproxy", dir: t.TempDir(),
		args: []string{"haproxy", "-db", "-f", "config"},
	}, haproxyConfig, "\tserver %s %s\n")}

	// A proof has the target. The short one leaves room for a COSE receipt, the long one for none.
	short, long := nginx, nginx
	short.Target += "?memo=" + strings.Repeat("m", 300)
	long.Target += "?memo=" + strings.Repeat("m", 1400)
	for _, p := range programs {
		add := func(proxy, policy string, c config) {
			proxied = append(proxied, &program{
				name: p.name + "-" + proxy, policy: policy, dir: p.dir, args: p.args, config: c,
			})
		}
		switch p.name { // no client certificate passes nginx
		case "go":
			add("nginx", "jwt", short)
		case "python-async", "node-signed":
			add("nginx", p.policy, long)
		}
		if _, ok := languageOf[p.name]; ok {
			add("haproxy", p.policy, haproxy)
		}
	}
	return proxied
}
