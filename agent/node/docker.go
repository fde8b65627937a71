package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// dockerRunDir has the socket and the PID file of the host's Docker.
	dockerRunDir       = "/run"
	dockerConfig       = "/etc/docker/daemon.json"
	dockerProjectLabel = "com.docker.compose.project"
	dockerTimeout      = 2 * time.Second
	// maxDockerProjects limits the size of state.AttrDockerProjects.
	maxDockerProjects = 1000
)

// describeDocker names the Compose projects of the host's Docker, so that the cluster starts none of them without its
// data. While Docker is stopped or does not respond, the last list stays, and its data directory adds to it.
func (c *Client) describeDocker(ctx context.Context, node *state.Node) {
	if c.cfg.Simulated != nil {
		return
	}

	projects, err := dockerProjects(ctx, dockerRunDir)
	if err == nil {
		c.dockerProjects = projects
	} else {
		if !errors.Is(err, os.ErrNotExist) {
			c.log.Debug("cannot list the Compose projects of Docker", "error", err)
		}
		projects = slices.Concat(c.dockerProjects, storedDockerProjects(dockerConfig))
		slices.Sort(projects)
		projects = slices.Compact(projects)
	}

	if len(projects) > 0 {
		node.Attributes[state.AttrDockerProjects] = strings.Join(projects[:min(len(projects), maxDockerProjects)], ",")
	}
}

// storedDockerProjects returns the projects that the data directory of a stopped or removed Docker may have, in no
// order. It skips what it cannot read, since most machines have none of these files.
func storedDockerProjects(configFile string) (names []string) {
	var config struct {
		DataRoot string `json:"data-root"`
	}
	if text, err := os.ReadFile(configFile); err == nil {
		_ = json.Unmarshal(text, &config) // Docker would not have started with an invalid file
	}
	root := cmp.Or(config.DataRoot, "/var/lib/docker")

	containers, _ := os.ReadDir(filepath.Join(root, "containers"))
	for _, dir := range containers {
		var c struct {
			Config struct{ Labels map[string]string }
		}
		text, _ := os.ReadFile(filepath.Join(root, "containers", dir.Name(), "config.v2.json"))
		if json.Unmarshal(text, &c) == nil && c.Config.Labels[dockerProjectLabel] != "" {
			names = append(names, c.Config.Labels[dockerProjectLabel])
		}
	}

	// The labels of volumes are in a database. Compose names them PROJECT_VOLUME, and either part may have underscores.
	volumes, _ := os.ReadDir(filepath.Join(root, "volumes"))
	for _, dir := range volumes {
		for i, r := range dir.Name() {
			if r == '_' && i > 0 && dir.IsDir() {
				names = append(names, dir.Name()[:i])
			}
		}
	}
	return names
}

// dockerProjects returns the sorted names of the Compose projects that have a container or a volume.
func dockerProjects(ctx context.Context, runDir string) (names []string, err error) {
	// systemd would start a stopped Docker at a connection to its socket, and with it the old containers.
	if _, err := os.Stat(filepath.Join(runDir, "docker.pid")); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, dockerTimeout)
	defer cancel()

	type object struct{ Labels map[string]string }
	var containers []object
	var list struct{ Volumes []object }
	socket := filepath.Join(runDir, "docker.sock")
	if err := getFromDocker(ctx, socket, "/containers/json?all=1", &containers); err != nil {
		return nil, err
	}
	if err := getFromDocker(ctx, socket, "/volumes", &list); err != nil {
		return nil, err
	}

	for _, o := range slices.Concat(containers, list.Volumes) {
		if name := o.Labels[dockerProjectLabel]; name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func getFromDocker(ctx context.Context, socket, path string, into any) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://docker"+path, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(into)
}
