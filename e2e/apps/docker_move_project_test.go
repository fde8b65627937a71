package apps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

const (
	moveCommand = "drover apply -f . --from-docker --yes"

	// firstShopPorts is the first four digits of the ports of shop 0.
	firstShopPorts = 1500

	projectContainers = "$(docker-compose ps --all --quiet)"
)

// backCommand matches the command that returns a moved project to Docker.
var backCommand = regexp.MustCompile(`(?m)^To go back: (.*)$`)

// movedProject is a Compose project that starts on Docker.
type movedProject struct {
	lab       *moveLab
	name, dir string
	client    string // its script in testdata/clients
	clients   *clients
	env       []string          // additional variables of its commands on the server
	prepare   string            // commands that it needs before its first start
	volumes   map[string]string // the directories that get files for a checksum, for each service that keeps running

	output       string // of the commands that have run on the server
	acknowledged []int
	fromDocker   int    // how many of those Docker has acknowledged
	checksums    string // of the containers on Docker
	containers   string // the state of Docker's containers before the move
	dockerData   string
}

// newExample returns a project of examples/apps. Its file has the command that prepares it.
func (lab *moveLab) newExample(t *testing.T, name string, volumes map[string]string) *movedProject {
	t.Helper()
	p := &movedProject{lab: lab, name: name, client: name, clients: lab.clients, volumes: volumes,
		dir: lab.copyProject(t, name, filepath.Join(examples, name), "compose.yml")}
	p.prepare = exampleCommands(t, filepath.Join(p.dir, "compose.yml"))[0]
	t.Cleanup(func() { p.remove(t) })
	return p
}

// newShop returns a copy of testdata/move/shop. The number selects its name and ports.
func (lab *moveLab) newShop(t *testing.T, number int) *movedProject {
	t.Helper()
	name, ports := fmt.Sprint("shop", number), fmt.Sprint("PORTS=", firstShopPorts+number)
	p := &movedProject{
		lab: lab, name: name, dir: lab.copyProject(t, name, "testdata/move/shop", "compose.yml"), client: "shop",
		clients: &clients{pid: lab.clients.pid, env: append(slices.Clone(lab.clients.env), ports)},
		volumes: map[string]string{
			"db": "/var/lib/postgresql/data", "queue": "", "web": "/data/uploads /data/archive /data/cache",
		},
		prepare: fmt.Sprintf(`printf '%%s\n' COMPOSE_PROJECT_NAME=%[1]s ARCHIVE=archive-of-%[1]s %[2]s >.env
			echo "$PASSWORD" >password.txt
			cp "$(command -v busybox)" web
			docker volume create archive-of-%[1]s`, name, ports),
	}
	t.Cleanup(func() { p.remove(t) })
	return p
}

// remove frees the server for the next test.
func (p *movedProject) remove(t *testing.T) {
	if os.Getenv("V") != "" {
		t.Logf("%s:\n%s", p.name, p.output)
	}

	_, _ = p.lab.shell(context.Background(), p.dir, "drover job stop "+p.name) // it may never have been registered
	if _, err := p.onDocker(context.Background(), "docker-compose down --volumes"); err != nil {
		t.Error(err)
	}
}

// explain adds what a user would have seen to an error.
func (p *movedProject) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	containers, _ := p.onDocker(ctx, "docker-compose ps --all") // the output includes any error
	return fmt.Errorf("%s: %w\n%s\n%s%s", p.name, err, p.output, containers, p.lab.describe(ctx, p.name))
}

// require ends the test if an event has failed.
func (p *movedProject) require(t *testing.T, event string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", event, p.explain(t.Context(), err))
	}
}

func (p *movedProject) onDocker(ctx context.Context, commands string) (string, error) {
	return p.lab.engine.shell(ctx, p.dir, "PASSWORD="+p.lab.password+"\n"+commands)
}

// command is a command line that runs on the server, in the project's directory.
type command struct {
	project *movedProject
	pid     int
	log     string
}

func (p *movedProject) startOnServer(line string) (*command, error) {
	log, err := os.CreateTemp(p.lab.server.Dir, p.name+"-*.log")
	if err != nil {
		return nil, err
	}

	// The machine's init ignores SIGINT, which its children would inherit.
	env := slices.Concat(p.lab.engine.env, p.lab.server.Env(), p.env,
		[]string{"PATH=" + filepath.Dir(p.lab.Drover) + ":" + os.Getenv("PEERS_BIN") + ":" + os.Getenv("PATH")})
	pid, err := p.lab.server.Start(filepath.Base(log.Name()), env,
		"env", "--default-signal", "--chdir", p.dir, "bash", "-c", line)
	return &command{project: p, pid: pid, log: log.Name()}, errors.Join(err, log.Close())
}

func (c *command) printed() string {
	text, _ := os.ReadFile(c.log) // startOnServer has created it
	return string(text)
}

// wait returns the command's exit code.
func (c *command) wait(ctx context.Context) (code int, err error) {
	_, err = waitfor.Poll(ctx, 2*patience, 50*time.Millisecond, func(context.Context) error {
		alive, exited, err := c.project.lab.server.Status(c.pid)
		if err == nil && alive {
			return errors.New("the command is still running")
		}
		code = exited
		return err
	})

	c.project.output += fmt.Sprintf("%s[exit code %d]\n", c.printed(), code)
	return code, err
}

func (p *movedProject) runOnServer(ctx context.Context, line string) error {
	c, err := p.startOnServer(line)
	if err != nil {
		return err
	}

	code, err := c.wait(ctx)
	if err == nil && code != 0 {
		err = fmt.Errorf("%s: exit code %d", line, code)
	}
	return err
}

func (p *movedProject) move(ctx context.Context) error { return p.runOnServer(ctx, moveCommand) }
