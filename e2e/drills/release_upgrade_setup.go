package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
)

const helloImage = "example.test/hello:1"

const composeFile = `name: shop
services:
  front:
    image: ` + helloImage + `
    restart: always
    ports: ["8080"]
    volumes: ["data:/data"]
    labels: ["traefik.enable=true", "traefik.http.routers.shop.rule=Host(` + "`shop.internal`" + `)"]
volumes: {data: {}}
`

const manifestsFile = `apiVersion: apps/v1
kind: Deployment
metadata: {name: pods}
spec:
  replicas: 2
  selector: {matchLabels: {app: pods}}
  template:
    metadata: {labels: {app: pods}}
    spec:
      containers:
        - name: hello
          image: ` + helloImage + `
          envFrom: [{secretRef: {name: pods}}]
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2}
---
apiVersion: v1
kind: Secret
metadata: {name: pods}
stringData: {HELLO_VERSION: secret}
---
apiVersion: v1
kind: Service
metadata: {name: pods}
spec: {selector: {app: pods}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: pods}
spec:
  rules:
    - host: pods.internal
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: pods, port: {number: 80}}}}]}
`

const exportedService = `service {
  name     = %[1]q
  port     = "http"
  failover = ["eu", "us"]
  export   = ["eu", "us"]
  ingress { hosts = ["%[1]s.internal"] }
}`

func (u *releaseUpgrade) prepare(ctx context.Context, r *rig) error {
	own := r.bed.Nodes
	u.rig, u.house = r, own[len(own)-1]
	u.original, u.next = r.bed.Drover, r.binary
	r.writes.pause = time.Second

	g := &regionRig{rig: r, eu: region{name: "eu", server: own[0]}}
	if err := runSteps(ctx, g.addRegion, g.pair); err != nil {
		return err
	}
	u.us, r.bed.Nodes = g.us, own // the testbed's checks must cover only the cluster that is upgraded

	if err := errors.Join(
		os.Mkdir(u.path("backups"), 0o700),
		os.WriteFile(u.path("compose.yml"), []byte(composeFile), 0o600),
		os.WriteFile(u.path("pods.yaml"), []byte(manifestsFile), 0o600),
	); err != nil {
		return err
	}

	return runSteps(ctx,
		g.in(g.eu, "image", "import", r.image), g.in(g.us, "image", "import", r.image),
		u.command("backup", "configure", u.path("backups"), "--every", "0"),
		u.command("convert", u.path("compose.yml"), "-o", u.path("shop.nomad.hcl")),
		u.runService(u.house, "web", 1),
		u.runService(own[1], "in-eu", 1), u.runService(u.us.worker, "in-eu", 0),
		u.runService(own[1], "in-us", 0), u.runService(u.us.worker, "in-us", 1),
		u.startReplicatedDatabase, u.submitJobs, u.awaitResponses, u.countRestarts,
	)
}

func (u *releaseUpgrade) awaitResponses(ctx context.Context) error {
	for _, job := range []string{"store", "pods", "web", "shop"} {
		for name, call := range u.calls(job) {
			if err := eventually(ctx, call); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func (u *releaseUpgrade) path(name string) string { return filepath.Join(u.dir, name) }

func (u *releaseUpgrade) runJob(ctx context.Context, via *testbed.Node, text []byte) error {
	file := u.path("job.nomad.hcl")
	return errors.Join(os.WriteFile(file, text, 0o600), via.Do(ctx, "job", "run", "--detach", file))
}

// runService runs a service on a node. With a count of 0, its requests fail over to the other region.
func (u *releaseUpgrade) runService(n *testbed.Node, name string, count int) step {
	job := testbed.Job{ID: name, Count: count, Node: n.Name, Image: helloImage, Network: testbed.PodNetwork,
		Env: map[string]string{"HELLO_ADDR": ":80"}, Group: fmt.Sprintf(exportedService, name)}
	return func(ctx context.Context) error { return u.runJob(ctx, n, []byte(job.String())) }
}

func (u *releaseUpgrade) startReplicatedDatabase(ctx context.Context) (err error) {
	n := u.bed.Nodes[1]
	if u.db, err = postgres.New(u.bed, "pg"); err != nil {
		return err
	}
	if err := runSteps(ctx,
		u.command("volume", "create", u.db.Name, "--capacity", volumeCapacity, "--node", n.Name, "--replicas", "1",
			"--replication-interval", "5s"),
		func(ctx context.Context) error { return u.runJob(ctx, n, u.db.JobFile()) },
		u.db.WaitResponding,
	); err != nil {
		return err
	}

	u.load, err = postgres.NewLoad(ctx, u.db)
	u.load.Pause = 200 * time.Millisecond
	return err
}

// submitJobs runs the commands of a user's pipelines, which wait for their deployments.
func (u *releaseUpgrade) submitJobs(ctx context.Context) error {
	var g errgroup.Group
	for _, args := range [][]string{
		{"deploy", helloImage, "--name", "store", "--port", "8080", "--host", "store.internal",
			"--volume", "/data", "--volume-size", "64MiB", "--volume-replicas", "1"},
		{"job", "run", u.path("shop.nomad.hcl")},
		{"apply", "-f", u.path("pods.yaml"), "--stack", "pods", "--wait"},
	} {
		g.Go(func() error { return u.drover(ctx, args...) })
	}
	return g.Wait()
}
