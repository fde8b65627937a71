package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const nginxName, traefikName = "nginx", "Traefik"

// nginxConfig has one server block. Its verbs are the name of the instance, its address and the block's directives.
const nginxConfig = `daemon off; master_process off; pid %[1]s.pid;
events { worker_connections 4096; }
http {
  access_log %[1]s.access.log;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi;
  scgi_temp_path scgi; keepalive_requests 1000000000;
  upstream page { server ` + backendAddr + `; keepalive 64; keepalive_requests 1000000000; }
  server { listen %[2]s; %[3]s }
}
`

// nginxProxy makes nginx use the same cipher and send the same headers as the ingress, keep its connections to the
// backend open, and buffer responses in memory. Its verb is the address for HTTPS.
const nginxProxy = `listen %s ssl http2; ssl_certificate site.pem; ssl_certificate_key site.pem;
ssl_protocols TLSv1.3; ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;
location / {
  proxy_pass http://page; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_buffers 8 32k;
  proxy_set_header Host $http_host; proxy_set_header X-Forwarded-Host $http_host;
  proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Real-Ip $remote_addr;
  proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Forwarded-Port $server_port;
}`

const traefikRoutes = `http:
  routers:
    plain: {rule: 'Host("` + pageHost + `")', service: page}
    secure: {rule: 'Host("` + pageHost + `")', service: page, tls: {}}
  services:
    page: {loadBalancer: {servers: [{url: "http://` + backendAddr + `"}]}}
`

// startPeers starts the backend and the other proxies. They are killed when ctx is done.
func (i *ingressBench) startPeers(ctx context.Context) error {
	pair, err := selfSignedPair()
	if err != nil {
		return err
	}

	backend := reverseProxy{name: "backend", addr: backendAddr}
	nginx := reverseProxy{name: nginxName, addr: "127.0.0.1:8081", tlsAddr: "127.0.0.1:8441"}
	pages := fmt.Sprintf("root .; sendfile on; tcp_nopush on; location = %s { return 200 %s; }", smallPage().path,
		strings.Repeat("x", smallPage().size))
	for name, text := range map[string]string{
		"site.pem":       pair,
		largePage().path: strings.Repeat("x", largePage().size),
		"backend.conf":   fmt.Sprintf(nginxConfig, backend.name, backend.addr, pages),
		"nginx.conf":     fmt.Sprintf(nginxConfig, nginx.name, nginx.addr, fmt.Sprintf(nginxProxy, nginx.tlsAddr)),
		"routes.yml":     traefikRoutes,
	} {
		if err := os.WriteFile(filepath.Join(i.dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}

	for _, p := range []*reverseProxy{&backend, &nginx} {
		if err := i.start(ctx, p, "nginx", "-p", i.dir, "-e", "stderr", "-c", p.name+".conf"); err != nil {
			return fmt.Errorf("start nginx, which `dist/deps.sh` installs: %w", err)
		}
	}
	i.peers = append(i.peers, nginx)

	if i.traefik == "" {
		return nil
	}
	return i.startTraefik(ctx)
}

func (i *ingressBench) startTraefik(ctx context.Context) error {
	p := reverseProxy{name: traefikName, addr: "127.0.0.1:8082", tlsAddr: "127.0.0.1:8442"}
	if err := i.start(ctx, &p, i.traefik, "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
		"--entryPoints.web.address="+p.addr, "--entryPoints.websecure.address="+p.tlsAddr,
		"--providers.file.filename="+filepath.Join(i.dir, "routes.yml"),
		"--accessLog.filePath="+filepath.Join(i.dir, "traefik.access.log"),
		"--accessLog.bufferingSize=100"); err != nil {
		return fmt.Errorf("start Traefik, which `make peers` installs: %w", err)
	}

	i.peers = append(i.peers, p)
	return nil
}

// start starts the process of p, and waits until it serves the page.
func (i *ingressBench) start(ctx context.Context, p *reverseProxy, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = os.Stderr
	// like the edge, because the kernel shares CPU time between sessions
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}

	i.running.Go(func() { _ = cmd.Wait() })
	p.pid = cmd.Process.Pid
	return waitResponding(ctx, p.addr)
}

// selfSignedPair returns a certificate and its key in PEM, for nginx. The other proxies create their own.
func selfSignedPair() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}

	template := &x509.Certificate{DNSNames: []string{pageHost}, NotAfter: time.Now().AddDate(0, 0, 1)}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})), errors.Join(certErr, keyErr)
}
