package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/released"
	"github.com/drover-io/drover/state"
)

// fillSecure runs services with checks, templates and variables, and saves the cluster's credentials.
func (m *maker) fillSecure() error {
	program, err := os.ReadFile("bin/hello")
	if err != nil {
		return err
	}
	hello := filepath.Join(m.dir, "hello") // this path is stored in the archive
	if err := os.WriteFile(hello, program, 0o755); err != nil {
		return err
	}
	for _, line := range []string{
		"var put shop/db password=first-password",
		"job run -var hello=" + hello + " JOBS/shop.hcl",
		"job wait --for healthy shop",
		"job run -var hello=" + hello + " JOBS/proxy.hcl",
		"job wait --for healthy proxy",
		// A restored backup is a snapshot in the data directory.
		"operator snapshot save " + filepath.Join(m.dir, "early.snap"),
		"operator snapshot restore --yes " + filepath.Join(m.dir, "early.snap"),
		"var put mail/smtp password=old-password",
		"operator keyring rotate",
		"var put --force mail/smtp password=new-password",
		"job wait --for healthy shop",
	} {
		if err := m.drover(line); err != nil {
			return err
		}
	}
	if m.commit != released.Level3 {
		if err := m.fillLevel4(); err != nil {
			return err
		}
	}
	code, _, err := m.server.API.RecoveryCode(m.ctx, api.QueryOptions{})
	if err != nil {
		return err
	}
	token, err := m.server.API.CreateACLToken(m.ctx, &api.ACLTokenRequest{Name: "test", Type: state.TokenManagement})
	if err != nil {
		return err
	}
	text, err := json.Marshal(released.Credentials{Token: token.SecretID, RecoveryCode: code.Code})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(m.staging, released.CredentialsFile), text, 0o600)
}

// fillLevel4 adds log entries of feature level 4. It leaves no further allocation running.
func (m *maker) fillLevel4() error {
	for _, line := range []string{
		"namespace apply blog",
		"job run --detach JOBS/wiki.hcl",
		"job scale --detach wiki 0",
		"job scale --detach wiki 0",
		"job scale --detach wiki 2",
		"job run --detach -var group=renamed JOBS/wiki.hcl",
		"job stop --detach wiki",
		"var put wiki/leader name=none",
	} {
		if err := m.drover(line); err != nil {
			return err
		}
	}

	for range 6 {
		locked, err := m.put("/v1/var/wiki/leader?lock-acquire", []byte(`{"Lock":{}}`))
		if err != nil {
			return err
		}
		if _, err := m.put("/v1/var/wiki/leader?lock-release", locked); err != nil {
			return err
		}
	}
	return nil
}

func (m *maker) put(path string, body []byte) ([]byte, error) {
	return released.Request(m.ctx, m.server.API, http.MethodPut, path, body)
}
