# Runs the scheduler of a data folder. To build the image and register a cluster first: holdfast explain container
services:
  holdfast:
    image: holdfast
    pull_policy: never
    container_name: holdfast
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    volumes: ["holdfast:/data"]
    healthcheck:
      # It fails if a backup is late, the encrypted copy is behind, or the scheduler has stopped.
      test: [CMD, holdfast, status]
      interval: 5m
      timeout: 2m
      start_period: 1m
volumes:
  holdfast:
    # Compose does not own this volume, so `docker compose down --volumes` cannot delete the backups.
    external: true
