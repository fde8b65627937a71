# An override file for the shop. Its web server is healthy on Drover only if .env sets FIXED.
services:
  web:
    environment:
      FIXED: ${FIXED:-}
    healthcheck:
      test: [CMD-SHELL, '[ -z "$$DROVER_ALLOC_ID" ] || [ "$$FIXED" ]']
      interval: 1s
      retries: 2
