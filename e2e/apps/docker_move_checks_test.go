package apps

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
)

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
	const format = "{{.Name}} {{.Id}} {{.State.Status}} {{.HostConfig.RestartPolicy}}"
	return p.onDocker(ctx, "docker inspect -f '"+format+"' "+projectContainers+" | sort")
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

// checkApplyRefused requires that an ordinary apply does not start the project empty, with or without access to Docker.
func (p *movedProject) checkApplyRefused(ctx context.Context) error {
	const apply = "drover apply -f . --no-build"
	err := eventually(ctx, func(ctx context.Context) error {
		_, err := p.lab.shell(ctx, p.dir, "drover node status --json "+p.lab.server.Name+" | grep -w "+p.name)
		return err
	})
	if err != nil {
		return fmt.Errorf("the node does not report Docker's project: %w", err)
	}

	if out, err := p.lab.shell(ctx, p.dir, apply); err == nil || !strings.Contains(out, "--from-docker") {
		return fmt.Errorf("without Docker, want a refusal that names --from-docker, got:\n%s", out)
	}
	if p.runOnServer(ctx, apply) == nil || !strings.Contains(p.output, "--from-docker") {
		return errors.New("want a refusal that names --from-docker")
	}
	return nil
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
	if err := p.runOnServer(ctx, printed[len(printed)-1][1]+" --yes"); err != nil {
		return err
	}

	p.acknowledged = p.acknowledged[:p.fromDocker]
	return p.checkOnDocker(ctx)
}
