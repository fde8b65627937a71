package main

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/oidctest"
)

// withSSORegions has the regions eu and us. In both, the issuer "company" lets the group dev sign in.
func withSSORegions(t *testing.T, f func(lab *regionLab, signIn func(l *laptop, cluster int, flags string))) {
	provider := oidctest.New(t)
	withRegionLab(t, []string{"eu", "us"}, func(t *testing.T, lab *regionLab) {
		lab.group()
		lab.admin.stdin = oidctest.ClientSecret
		for _, region := range []string{"eu", "us"} {
			lab.admin.must(fmt.Sprintf("--region %s sso add company --issuer %s --client-id %s --client-secret-stdin "+
				"--issuer-ca-cert %s --redirect-url https://%[1]s.example.com", region, provider.URL, oidctest.ClientID,
				lab.admin.file("issuer.pem", provider.CACert)))
		}
		lab.admin.must("--region * sso allow company --group dev --policy developer")

		f(lab, func(l *laptop, cluster int, flags string) {
			c := lab.clusters[cluster].Nodes[0].Root()
			begun, err := c.BeginSSO(t.Context(), &api.SSOBeginRequest{Issuer: "company", Invitation: true})
			if err != nil {
				t.Fatal(err)
			}

			bob := oidctest.Person{Claims: oidctest.Claims{"sub": "bob", "groups": []string{"dev"}}}
			back := &api.SSOFinishRequest{Sealed: begun.Sealed}
			back.State, back.Code = provider.Authorize(begun.URL, bob)
			done, err := c.FinishSSO(t.Context(), back)
			if err != nil {
				t.Fatal(err)
			}
			l.must(fmt.Sprintf("login 10.%d.0.1 --token %s %s", cluster+1, done.Invitation.Token, flags))
		})
	})
}

func TestSignInToTwoRegions(t *testing.T) {
	withSSORegions(t, func(lab *regionLab, signIn func(*laptop, int, string)) {
		bob := lab.laptop()
		signIn(bob, 0, "--name eu")
		signIn(bob, 1, "--name us")
		bob.expect("--region eu job list", 1, "group your contexts")
		bob.expect("--region * ui", 1, "group your contexts")
		bob.must("context set eu --group prod --region eu")
		bob.must("context set us --group prod --region us")

		// The next day's logins update the same contexts.
		lab.admin.expect("--region * sso revoke bob", 0, "can sign in again")
		bob.expect("--region eu job list", 1, "Sign in again with `drover login ADDRESS`")
		signIn(bob, 0, "")
		signIn(bob, 1, "")
		bob.must("--region * job list")
		bob.prints("context list -o name", "^eu\nus\n$")
	})
}

func TestSignInReplacesNoOtherCredential(t *testing.T) {
	withSSORegions(t, func(lab *regionLab, signIn func(*laptop, int, string)) {
		lasting := lab.admin.must("acl token create --policy viewer -t {{.SecretID}}")
		signIn(lab.admin, 0, "--name monitor")
		lab.admin.must("context set monitor --token " + lasting)
		signIn(lab.admin, 0, "")
		lab.admin.prints("context list -o name", "^10.1.0.1\nc0\nc1\nmonitor\n$")

		twice := lab.laptop()
		signIn(twice, 0, "--name shop")
		signIn(twice, 0, "--name blog")
		signIn(twice, 0, "")
		twice.prints("context list -o name", "^10.1.0.1\nblog\nshop\n$")
	})
}

func TestRemovingARuleNamesOtherRegions(t *testing.T) {
	withSSORegions(t, func(lab *regionLab, _ func(*laptop, int, string)) {
		const warning = "only region eu was changed"
		lab.admin.expect("sso deny company --group dev", 0, warning)
		lab.admin.must("--region us sso deny company --group dev")

		lab.admin.must("--region * sso allow company --group ops --policy viewer")
		lab.admin.prints("--region * sso deny company --group ops", "^eu: Removed.*\nus: Removed.*\n$")
		lab.admin.expect("sso remove company", 0, warning)
		lab.admin.expect("--region * sso remove company", 1, "failed in 1 of 2 regions: eu")
	})
}
