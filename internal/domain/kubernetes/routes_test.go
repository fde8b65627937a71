package kubernetes

import (
	"fmt"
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
	const stored, balancer, ownEntryPoint = "middlewares=default_web_ingress@file", "type: LoadBalancer, ", "=web-8080.default"
	plain := service("", "")

	for _, tt := range []struct{ objects, want string }{
		{plain + ingress("", "ingressClassName: nginx-internal"), "entrypoints=nginx-internal"},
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
		{service("haproxy.org/allow-list: 10.0.0.1", "") + ingress("", ""), "middlewares=default_web_service@file"},

		{service("", balancer+"loadBalancerSourceRanges: [192.0.2.0/24]"), "sourcerange=192.0.2.0/24"},
		{service("", balancer+"loadBalancerIP: 192.168.1.9"), ownEntryPoint},
		{service("", balancer+"loadBalancerClass: tailscale"), ownEntryPoint},
		{service("networking.gke.io/load-balancer-type: Internal", balancer), ownEntryPoint},
		{service("service.beta.kubernetes.io/aws-load-balancer-internal: 'true'", balancer), ownEntryPoint},
		{service("metallb.io/loadBalancerIPs: 10.0.0.9", balancer), ownEntryPoint},
	} {
		job := string(mustConvert(t, deployment("", "")+tt.objects).Jobs[0].HCL)
		if !strings.Contains(job, tt.want+`"`) || strings.Contains(job, "ingress {") {
			t.Errorf("%s: want %s and no ingress block in\n%s", tt.objects, tt.want, job)
		}
	}
}
