# An image registry at registry:5000, such as for a build cache. It has no login, so every task can push to it.
#
#   sh deploy.sh

drover deploy registry:2 --name registry --port 5000 --check-path /v2/ --volume /var/lib/registry
