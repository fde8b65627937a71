package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
)

// TestDoctor blocks ports with real firewall rules between two nodes, and runs `drover doctor` against a third.
func TestDoctor(t *testing.T) {
	t.Parallel()
	need.Program(t, "nft")
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 2, Driver: testbed.DriverExec})
	via := bed.Nodes[0]
	from := bed.Nodes[1]
	to := bed.Nodes[2]
	sh := func(script string) {
		t.Helper()
		if _, err := to.Run(t.Context(), "/bin/sh", "-ec", "PATH=$PATH:/usr/sbin; "+script); err != nil {
			t.Fatal(err)
		}
	}
	var report struct {
		Findings []api.Finding
		Probes   []api.PortProbe
	}
	// diagnose returns the probes that did not succeed.
	diagnose := func(ctx context.Context) (failures []string, err error) {
		out, exit := via.Drover(ctx, "doctor", "--json")
		report.Findings, report.Probes = nil, nil
		if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Probes) != 3*2*5 {
			return nil, fmt.Errorf("want five ports between three nodes: %w\n%s", errors.Join(err, exit), out)
		}
		for _, p := range report.Probes {
			if p.Status != api.FindingOK {
				failures = append(failures, fmt.Sprintf("%s %s>%s %s/%s", p.Status, p.From, p.To, p.Purpose,
					p.Protocol))
			}
		}
		return failures, nil
	}
	expect := func(desc string, want ...string) {
		t.Helper()
		eventually(t, 30*time.Second, desc, func(ctx context.Context) error {
			failures, err := diagnose(ctx)
			for i := range failures {
				failures[i] = strings.Replace(failures[i], api.PurposeWireGuard, api.PurposeOverlay, 1)
			}
			if err == nil && !slices.Equal(failures, want) {
				err = fmt.Errorf("%q, want %q", failures, want)
			}
			return err
		})
	}
	expect("every port is open")

	// Like a cloud firewall, a rule in prerouting cannot be overridden by the agent.
	sh(fmt.Sprintf(`nft add table ip host
		nft add chain ip host early '{ type filter hook prerouting priority 0; }'
		nft add chain ip host input '{ type filter hook input priority 0; }'
		nft add rule ip host early ip saddr %[1]s udp dport '{ 4790, 4791 }' drop
		nft add rule ip host input ip saddr %[1]s th dport 4648 drop`, from.IP))
	path := fmt.Sprintf("failed %s>%s ", from.Name, to.Name)
	expect("three ports are blocked", path+"VXLAN/udp", path+"gossip/tcp", path+"gossip/udp")
	i := slices.IndexFunc(report.Findings, func(f api.Finding) bool {
		return f.Check == "firewall" && f.Node == to.Name
	})
	fix := report.Findings[i].Commands
	wantOutput(t, command(t, via, 1, "doctor"), to.Name+": "+from.Name+" cannot reach", "4648/udp (gossip)",
		"(table ip host, chain input) blocks 4648/tcp and 4648/udp from "+from.IP.String())

	sh("nft flush chain ip host early\n" + strings.Join(fix, "\n"))
	expect("the printed commands open them")
}

// TestDoctorAcrossSites checks that a healthy cluster in two clouds and a home has no failed probe and no problem,
// and then blocks a port and cuts off the home.
func TestDoctorAcrossSites(t *testing.T) {
	t.Parallel()
	need.Program(t, "nft")
	bed := newCluster(t, testbed.Options{
		Servers: 1, Clients: 4, Driver: testbed.DriverExec,
		Sites: []testbed.SiteOptions{
			{Name: "aws", Kind: testbed.Cloud, Machines: []string{"m1", "m2"}},
			{Name: "gcp", Kind: testbed.Cloud, Machines: []string{"m3"}},
			{Name: "home", Kind: testbed.Home, Machines: []string{"m4", "m5"}},
		},
	})
	if err := bed.CheckEncryption(); err != nil {
		t.Skip(err)
	}

	for _, via := range []string{"m1", "m3", "m4"} {
		eventually(t, time.Minute, "all probes succeed through "+via, func(ctx context.Context) error {
			if out, err := bed.Node(via).Drover(ctx, "doctor"); !strings.Contains(out, "probes succeeded") {
				return errors.Join(err, errors.New(out))
			}
			return bed.Node(via).Do(ctx, "health")
		})
	}

	restore, err := bed.Site("home").Router.DropPackets("", "udp dport 4791 ip daddr "+bed.Nodes[2].PublicIP.String())
	must(t, err)
	if out, _ := bed.Nodes[0].Drover(t.Context(), "doctor"); !strings.Contains(out, "m3: m4 and m5 cannot reach 4791") {
		t.Errorf("the blocked port of a public worker is not reported:\n%s", out)
	}
	must(t, restore())

	must(t, bed.Site("home").Cut())
	eventually(t, time.Minute, "the home is one problem", func(ctx context.Context) error {
		out, _ := bed.Nodes[0].Drover(ctx, "health")
		if !strings.HasPrefix(out, "1 problem") || !strings.Contains(out, "Site home is unreachable") {
			return errors.New(out)
		}
		return nil
	})
}
