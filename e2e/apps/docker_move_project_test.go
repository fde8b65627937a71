package apps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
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
	env := slices.Concat(p.lab.engine.env, p.lab.server.Env(),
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

// startOnDocker starts the project, gives it data, and records the state that a move must preserve.
func (p *movedProject) startOnDocker(ctx context.Context) (err error) {
	if _, err := p.onDocker(ctx, p.prepare+"\ndocker-compose up --detach --quiet-pull"); err != nil {
		return err
	}
	if err := eventually(ctx, func(ctx context.Context) error { return p.clients.setup(ctx, p.client) }); err != nil {
		return err
	}

	if _, err := p.runInServices(ctx, "Docker", "fill.sh"); err != nil {
		return err
	}
	if p.checksums, err = p.runInServices(ctx, "Docker", "checksum.sh"); err != nil {
		return err
	}
	if p.containers, err = p.inspectContainers(ctx); err != nil {
		return err
	}
	return p.checkOnDocker(ctx)
}

// runInServices runs a script of testdata/move in each service, with the service's directories as arguments.
func (p *movedProject) runInServices(ctx context.Context, platform, script string) (string, error) {
	path, err := filepath.Abs(filepath.Join("testdata/move", script))
	if err != nil {
		return "", err
	}

	shell, exec := p.lab.engine.shell, "docker-compose exec -T %s"
	if platform == "Drover" {
		shell, exec = p.lab.shell, "drover exec --task %s "+p.name+" --"
	}

	var commands string
	for _, service := range sortedKeys(p.volumes) {
		commands += fmt.Sprintf(exec+` /bin/sh -c "$(cat %s)" sh %s </dev/null`+"\n", service, path, p.volumes[service])
	}
	return shell(ctx, p.dir, commands)
}

func (p *movedProject) inspectContainers(ctx context.Context) (string, error) {
	return p.onDocker(ctx,
		"docker inspect -f '{{.Name}} {{.Id}} {{.State.Status}} {{.HostConfig.RestartPolicy}}' "+projectContainers+"|sort")
}

// checkServes requires that the project has all acknowledged writes and Docker's builds and files. It adds a write.
func (p *movedProject) checkServes(ctx context.Context, platform string) error {
	n := len(p.acknowledged) + 1
	err := eventually(ctx, func(ctx context.Context) error { return p.clients.put(ctx, p.client, n) })
	if err != nil {
		return fmt.Errorf("write to %s: %w", platform, err)
	}

	p.acknowledged = append(p.acknowledged, n)
	if err := p.clients.has(ctx, p.client, p.acknowledged); err != nil {
		return fmt.Errorf("on %s: %w", platform, err)
	}

	if p.client == "shop" {
		got, err := p.clients.call(ctx, p.client, "who", writeTimeout)
		if err != nil || !slices.Equal(strings.Fields(got), []string{platform, platform}) {
			return errors.Join(fmt.Errorf("%q respond at the ports, want %s", got, platform), err)
		}
	}

	// After a reboot, the ports may respond before the server has heard of the tasks.
	var checksums string
	err = eventually(ctx, func(ctx context.Context) (err error) {
		checksums, err = p.runInServices(ctx, platform, "checksum.sh")
		return err
	})
	if err == nil && checksums != p.checksums {
		err = fmt.Errorf("the builds and checksums on %s are\n%swant\n%s", platform, checksums, p.checksums)
	}
	return err
}

// checkOnDrover requires that Drover serves the project, and that Docker runs nothing of it.
func (p *movedProject) checkOnDrover(ctx context.Context) error {
	containers, err := p.inspectContainers(ctx)
	if err != nil {
		return err
	}
	if strings.Count(containers, " exited ") != strings.Count(p.containers, "\n") {
		return fmt.Errorf("not all of Docker's containers exist and are stopped:\n%s", containers)
	}
	return p.checkServes(ctx, "Drover")
}

// checkOnDocker requires that Docker's project is as it was before the move, and that Drover runs nothing of it.
func (p *movedProject) checkOnDocker(ctx context.Context) error {
	if err := p.checkServes(ctx, "Docker"); err != nil {
		return err
	}
	p.fromDocker = len(p.acknowledged)

	containers, err := p.inspectContainers(ctx)
	if err != nil {
		return err
	}
	if containers != p.containers {
		return fmt.Errorf("the containers are\n%swant\n%s", containers, p.containers)
	}

	if p.isActiveOnDrover(ctx) {
		return errors.New("the job is not stopped")
	}
	return nil
}

// isActiveOnDrover reports whether the project has a job that is not stopped.
func (p *movedProject) isActiveOnDrover(ctx context.Context) bool {
	job, _, err := p.lab.via.API.Job(ctx, p.name, api.QueryOptions{})
	return err == nil && !job.Stop
}

// readDockerData returns the content and attributes of all that Docker's containers mount.
func (p *movedProject) readDockerData(ctx context.Context) (string, error) {
	return p.onDocker(ctx, `set -o pipefail
		sources=$(docker inspect -f '{{range .Mounts}}{{println .Source}}{{end}}' `+projectContainers+` | sort -u)
		find $sources -printf '%p %U:%G %m %T@ %l\n' -type f -exec cksum {} + | sort`)
}

func (p *movedProject) rememberDockerData(ctx context.Context) (err error) {
	p.dockerData, err = p.readDockerData(ctx)
	return err
}

func (p *movedProject) checkDockerData(ctx context.Context) error {
	now, err := p.readDockerData(ctx)
	if diff := cmp.Diff(p.dockerData, now); err == nil && diff != "" {
		err = fmt.Errorf("the data on Docker has changed (-before +after):\n%s", diff)
	}
	return err
}

// goBack runs the command that the move has printed. Docker then has the data that it had before the move.
func (p *movedProject) goBack(ctx context.Context) error {
	printed := backCommand.FindAllStringSubmatch(p.output, -1)
	if printed == nil {
		return errors.New("the move has printed no command that goes back")
	}
	if err := p.runOnServer(ctx, printed[len(printed)-1][1]); err != nil {
		return err
	}

	p.acknowledged = p.acknowledged[:p.fromDocker]
	return p.checkOnDocker(ctx)
}
