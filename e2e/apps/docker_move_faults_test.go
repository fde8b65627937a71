package apps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/waitfor"
)

// moveSteps names the steps of a move. The command prints the number of each before it begins.
func moveSteps() []string {
	return []string{"images", "volumes", "stop", "copy", "policy", "ports", "start"}
}

func stepLine(step string) string {
	return fmt.Sprintf("[%d/%d]", slices.Index(moveSteps(), step)+1, len(moveSteps()))
}

// interruptMove interrupts a move at one step, first with Ctrl-C and then with a kill, and finally completes it.
func (lab *moveLab) interruptMove(t *testing.T, step string) {
	t.Parallel()
	ctx, p := t.Context(), lab.newShop(t, firstInterruptedShop+slices.Index(moveSteps(), step))
	p.require(t, "start on Docker", p.startOnDocker(ctx))

	p.require(t, "send SIGINT", p.interrupt(ctx, step, syscall.SIGINT))
	p.require(t, "after SIGINT", p.checkOnDocker(ctx))

	p.require(t, "send SIGKILL", p.interrupt(ctx, step, syscall.SIGKILL))
	p.require(t, "after SIGKILL", p.writeAfterKill(ctx))

	p.require(t, "repeat the move", p.move(ctx))
	p.require(t, "after the repeat", p.checkOnDrover(ctx))

	// Only the killed command may have seen the original restart policies.
	p.require(t, "go back", p.goBack(ctx))
}

// interrupt starts a move, sends it a signal when a step begins, and waits until it has failed.
func (p *movedProject) interrupt(ctx context.Context, step string, signal syscall.Signal) error {
	move, err := p.startOnServer("exec " + moveCommand)
	if err != nil {
		return err
	}

	alive := true
	_, err = waitfor.Poll(ctx, patience, 5*time.Millisecond, func(context.Context) (err error) {
		alive, _, err = p.lab.server.Status(move.pid)
		if alive && !strings.Contains(move.printed(), stepLine(step)) {
			return fmt.Errorf("it has not printed %s", stepLine(step))
		}
		return err
	})
	if alive {
		err = errors.Join(err, p.lab.server.Signal(move.pid, signal))
	} else {
		err = errors.Join(err, fmt.Errorf("the move has ended before the signal at %s", stepLine(step)))
	}

	code, waitErr := move.wait(ctx)
	if code == 0 {
		err = errors.Join(err, errors.New("the interrupted move has succeeded"))
	}
	return errors.Join(err, waitErr)
}

// writeAfterKill writes to the platform that has the project. If neither has, a user starts it on Docker again.
func (p *movedProject) writeAfterKill(ctx context.Context) error {
	if p.isActiveOnDrover(ctx) {
		return p.checkOnDrover(ctx)
	}

	// Docker finishes a stop whose client has died, and would ignore a start until then.
	if _, err := p.onDocker(ctx, "docker-compose stop; docker-compose start"); err != nil {
		return err
	}
	err := p.checkServes(ctx, "Docker")
	p.fromDocker = len(p.acknowledged)
	return err
}

// moveUnhealthy moves a project that starts on Drover, but does not become healthy until its variable is fixed.
func (lab *moveLab) moveUnhealthy(t *testing.T) {
	t.Parallel()
	ctx, p := t.Context(), lab.newShop(t, unhealthyShop)
	override, err := os.ReadFile("testdata/move/unhealthy.yml")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(p.dir, "compose.override.yml"), override, 0o644))
	p.require(t, "start on Docker", p.startOnDocker(ctx))

	err = p.runOnServer(ctx, moveCommand+" --timeout 30s")
	if err == nil || !strings.Contains(p.output, stepLine("start")) {
		t.Fatalf("the move must fail in its last step, but has the error %v:\n%s", err, p.output)
	}
	p.require(t, "after the failure", p.checkOnDocker(ctx))

	p.require(t, "repeat the move", p.runOnServer(ctx, "echo FIXED=1 >>.env && "+moveCommand))
	p.require(t, "after the repeat", p.checkOnDrover(ctx))
}
