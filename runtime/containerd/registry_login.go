package containerd

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/subprocess"
	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

const (
	helperTimeout   = 20 * time.Second
	maxHelperOutput = 1 << 20
	maxDockerConfig = 4 << 20
)

// login returns the credentials for a registry. It tries the job's (only for the image's own registry), the agent's
// configuration, the Docker config file and the credential helper, in that order. Finding none is not an error.
func (d *Driver) login(ctx context.Context, p *pullState, host string) (user, secret string, err error) {
	if !p.auth.Empty() && taskconfig.SameRegistry(host, p.registry) {
		p.UsedJobCredentials.Store(true)
		return p.auth.Username, p.auth.Password, nil
	}
	c := d.cfg.Pulls
	if r := c.registry(host); r.Username != "" || r.Password != "" {
		return r.Username, r.Password, nil
	}
	user, secret, err = c.storedCredentials(ctx, taskconfig.CanonicalRegistry(host))
	if err == nil {
		return user, secret, nil
	}

	// Some helpers fail for every registry but their own, and the image may be public.
	d.log.Warn("cannot find credentials, continuing without them", "registry", host, "error", err)
	if !p.softFail {
		p.loginFailure.Store(&loginError{host, err})
	}
	return "", "", nil
}

// loginError is a failure to look up credentials that a registry turns out to require. It is not retried.
type loginError struct {
	host string
	err  error
}

func (e *loginError) Error() string {
	return fmt.Sprintf("find credentials for registry %s: %v", e.host, e.err)
}
func (e *loginError) Unwrap() error { return e.err }

// dockerConfig holds the relevant fields of the file that docker login writes.
type dockerConfig struct {
	Auths       map[string]dockerAuth `json:"auths"`
	CredHelpers map[string]string     `json:"credHelpers"`
	CredsStore  string                `json:"credsStore"`
}

type dockerAuth struct {
	Auth          string `json:"auth"` // base64 of user:password
	Username      string `json:"username"`
	Password      string `json:"password"`
	IdentityToken string `json:"identitytoken"`
}

// storedCredentials looks up credentials in the Docker config file, and then with the default helper.
func (c PullConfig) storedCredentials(ctx context.Context, registry string) (user, secret string, err error) {
	if c.DockerConfig != "" {
		user, secret, err = fromDockerConfig(ctx, c.DockerConfig, registry)
		if err != nil || user != "" || secret != "" {
			return user, secret, err
		}
	}
	if c.Helper == "" {
		return "", "", nil
	}
	return runHelper(ctx, c.Helper, registry)
}

// fromDockerConfig looks up credentials in a Docker config file. It rereads the file each time, because a user may have
// logged in since.
func fromDockerConfig(ctx context.Context, path, registry string) (user, secret string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", "", err
	}
	if info.Size() > maxDockerConfig {
		return "", "", fmt.Errorf("%s is larger than %d bytes", path, maxDockerConfig)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", "", err
	}
	if b, err = textfile.Decode(b); err != nil {
		return "", "", fmt.Errorf("read %s: %w", path, err)
	}
	var c dockerConfig
	if err := json.Unmarshal(b, &c); err != nil {
		return "", "", fmt.Errorf("read %s: not a valid Docker config file: %w", path, redactJSONError(err))
	}
	for _, key := range slices.Sorted(maps.Keys(c.CredHelpers)) {
		if taskconfig.SameRegistry(key, registry) {
			return runHelper(ctx, c.CredHelpers[key], key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.Auths)) {
		if !taskconfig.SameRegistry(key, registry) {
			continue
		}
		if user, secret, err = c.Auths[key].credentials(); err != nil {
			return "", "", fmt.Errorf("read %s: auths %q: %w", path, key, err)
		}
		if user != "" || secret != "" {
			return user, secret, nil
		}
	}
	if c.CredsStore != "" {
		return runHelper(ctx, c.CredsStore, registry)
	}
	return "", "", nil
}

// redactJSONError describes a JSON error without quoting the input, which may contain a password.
func redactJSONError(err error) error {
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) {
		return fmt.Errorf("syntax error at byte %d", syntax.Offset)
	}
	return errors.New("a value has the wrong type")
}

func (a dockerAuth) credentials() (user, secret string, err error) {
	switch {
	case a.IdentityToken != "":
		return "", a.IdentityToken, nil // the authorizer treats a secret without a user name as a token
	case a.Auth == "":
		return a.Username, a.Password, nil
	}
	b, err := base64.StdEncoding.DecodeString(a.Auth)
	if err != nil {
		return "", "", errors.New("auth is not base64")
	}
	user, secret, ok := strings.Cut(strings.TrimRight(string(b), "\x00"), ":")
	if !ok {
		return "", "", errors.New("auth is not user:password")
	}
	return user, secret, nil
}

var (
	helperName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]*$`)
	// notStoredMessage is what Docker's helpers print if they have no credentials for a registry.
	notStoredMessage = []byte("credentials not found in native keychain")
)

// runHelper runs a Docker credential helper, which reads the registry on standard input and writes JSON to standard
// output.
func runHelper(ctx context.Context, name, registry string) (user, secret string, err error) {
	if !helperName.MatchString(name) {
		return "", "", fmt.Errorf("invalid credential helper name %q", name)
	}
	if registry == taskconfig.DockerHub {
		registry = "https://index.docker.io/v1/" // the name under which docker login stores it
	}
	ctx, cancel := context.WithTimeout(ctx, helperTimeout)
	defer cancel()
	program := "docker-credential-" + name
	cmd := exec.CommandContext(ctx, program, "get")
	cmd.WaitDelay = time.Second
	res, err := subprocess.Run(cmd, subprocess.Options{
		Stdin:     []byte(registry),
		MaxStdout: maxHelperOutput,
		MaxStderr: maxHelperOutput,
	})
	if err != nil {
		output := bytes.TrimSpace(append(res.Stdout, res.Stderr...))
		if bytes.Contains(output, notStoredMessage) {
			return "", "", nil
		}
		return "", "", fmt.Errorf("run %s: %w: %.200s", program, err, output)
	}
	var reply struct{ Username, Secret string }
	if err := json.Unmarshal(res.Stdout, &reply); err != nil {
		return "", "", fmt.Errorf("run %s: the output is not valid JSON: %w", program, redactJSONError(err))
	}
	if reply.Username == "<token>" {
		return "", reply.Secret, nil
	}
	return reply.Username, reply.Secret, nil
}
