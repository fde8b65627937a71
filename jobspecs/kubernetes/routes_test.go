package kubernetes

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// ingress returns an Ingress for the Service web, with annotations and further fields of its spec.
func ingress(annotations, spec string) string {
	return fmt.Sprintf(`---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, annotations: {%s}}
spec: {rules: [{host: web.test, http: {paths: [{backend: {service: {name: web, port: {number: 8080}}}}]}}], %s}
`, annotations, spec)
}

func TestPrivateRoutesStayClosed(t *testing.T) {
	const stored = `middlewares=default_web_ingress_\w{8}@file`
	const balancer, ownEntryPoint = "type: LoadBalancer, ", "=web.default-8080"
	const gateway = "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: r}, " +
		"spec: {parentRefs: [{name: lan}], rules: [{backendRefs: [{name: web, port: 8080}]}]}}"
	plain := service("", "")

	for _, tt := range []struct{ objects, want string }{
		{plain + ingress("", "ingressClassName: nginx-internal"), "entrypoints=nginx-internal"},
		{plain + ingress("", "ingressClassName: lan"), "entrypoint-scope=ingress_class/lan"},
		{plain + ingress("", "ingressClassName: lan") + gateway, "entrypoints=lan.default"},
		{plain + ingress("", "ingressClassName: web"), "entrypoints=gateway-web"},
		{plain + ingress("kubernetes.io/ingress.class: lan", "ingressClassName: nginx"), "entrypoints=lan"},
		{plain + ingress(traefikPrefix+"router.entrypoints: web", "ingressClassName: lan"), "entrypoints=lan"},
		{plain + ingress(traefikPrefix+"router.entrypoints: vpn", ""), "entrypoints=vpn"},
		{plain + ingress(traefikPrefix+"router.middlewares: a-sso@kubernetescrd", ""), "middlewares=a-sso@file"},
		{plain + ingress(traefikPrefix+"router.tls.options: a-ca@kubernetescrd", ""), "tls.options=a-ca@file"},
		{plain + ingress(nginxPrefix+"auth-url: 'http://sso'", ""), stored},
		{plain + ingress(nginxPrefix+"auth-tls-secret: ca", ""), stored},
		{plain + ingress(nginxPrefix+"whitelist-source-range: 10.0.0.0/8", ""), stored},
		{plain + ingress("konghq.com/plugins: key", ""), stored},
		{plain + ingress("alb.ingress.kubernetes.io/scheme: internal", ""), stored},
		{service("haproxy.org/allow-list: 10.0.0.1", "") + ingress("", ""), `=default_web_service_\w{8}@file`},

		{service("", balancer+"loadBalancerSourceRanges: [192.0.2.0/24]"), "sourcerange=192.0.2.0/24"},
		{service("", balancer+"loadBalancerIP: 192.168.1.9"), ownEntryPoint},
		{service("", balancer+"loadBalancerClass: tailscale"), ownEntryPoint},
		{service("networking.gke.io/load-balancer-type: Internal", balancer), ownEntryPoint},
		{service("service.beta.kubernetes.io/aws-load-balancer-internal: 'true'", balancer), ownEntryPoint},
		{service("service.beta.kubernetes.io/aws-load-balancer-type: external", balancer), ownEntryPoint},
		{service("metallb.io/loadBalancerIPs: 10.0.0.9", balancer), ownEntryPoint},
	} {
		job := string(mustConvert(t, deployment("", "")+tt.objects).Jobs[0].HCL)
		if !regexp.MustCompile(tt.want+`"`).MatchString(job) || strings.Contains(job, "ingress {") {
			t.Errorf("%s: want %s and no ingress block in\n%s", tt.objects, tt.want, job)
		}
	}
}

func TestChangedRestrictionNeedsAnotherMiddleware(t *testing.T) {
	job := func(annotations string) string {
		return string(mustConvert(t, deployment("", "")+service("", "")+ingress(annotations, "")).Jobs[0].HCL)
	}

	const allowed = nginxPrefix + "whitelist-source-range: 10.0.0.0/"
	for suffix, wantSame := range map[string]bool{
		"24": false, "8, " + nginxPrefix + "auth-type: basic": false, "8, " + nginxPrefix + "proxy-body-size: 1m": true,
	} {
		if same := job(allowed+suffix) == job(allowed+"8"); same != wantSame {
			t.Errorf("%s: the job is the same: %v, want %v", suffix, same, wantSame)
		}
	}
}

func TestOnlyOpenPortsArePublished(t *testing.T) {
	policy := func(rule string) string {
		return "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p}, spec: {ingress: [{" +
			rule + "}]}}\n"
	}
	web := deployment("", "ports: [{name: http, containerPort: 8080}]")
	balancer := web + service("", "type: LoadBalancer")

	for _, tt := range []struct{ input, want string }{
		{balancer + policy("ports: [{port: http}]"), "ingress {"},
		{balancer + policy("ports: [{port: 8000, endPort: 9000}]"), "ingress {"},
		{balancer + policy("ports: [{port: 80}]"), "8080 is not published"},
		{balancer + policy("ports: [{protocol: UDP}]"), "8080 is not published"},
		{balancer + policy("from: [{namespaceSelector: {}}]"), "8080 is not published"},
		{web + service("", "") + ingress("", "") + policy("from: [{namespaceSelector: {}}]"), "routers.web.rule"},
		{web + service("", "") + ingress("", "") + policy("ports: [{port: 80}]"), "would publish port 8080"},
		{deployment("", "ports: [{containerPort: 81, hostPort: 81}]") + policy("ports: [{port: 80}]"), "would publish"},
		{web + service("", "type: NodePort, loadBalancerSourceRanges: [10.0.0.0/8]"), "does not restrict a NodePort"},
		{web + service("", "loadBalancerIP: 10.0.0.1"), "the type is not LoadBalancer"},
		{web + strings.Replace(service("", "type: LoadBalancer, loadBalancerIP: 10.0.0.1"), "8080", "80", 1),
			"set web.default-32"},
	} {
		got := output(convertText(tt.input))
		if !strings.Contains(got, tt.want) || strings.Contains(got, "ingress {") != (tt.want == "ingress {") {
			t.Errorf("%s: want %q in\n%s", tt.input, tt.want, got)
		}
	}
}
