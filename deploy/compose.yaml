# Two replicas on one Postgres, behind nothing yet: put a TLS proxy in front of ports 8080 and 8081.
#   deploy/config/   the configuration, with listen: "0.0.0.0:8080" and the proxy in server.trusted_proxies
#   deploy/secrets/  the secrets that it names; chown -R 65532 deploy/config deploy/secrets, as whom the service runs
#   deploy/serve.env     DATABASE_URL=postgres://gate:…@postgres/countersign, and what the configuration names as env:…; a $ is written $$
#   deploy/owner/        postgres_password, and migrate.env with
#                        MIGRATE_DATABASE_URL=postgres://postgres:…@postgres/countersign. The service never sees them
#   docker compose -f deploy/compose.yaml up --wait postgres
#   docker compose -f deploy/compose.yaml exec postgres psql -U postgres -c "ALTER ROLE gate PASSWORD '…'"
#   docker compose -f deploy/compose.yaml up
x-countersign: &countersign
  build: {context: .., dockerfile: deploy/Dockerfile}
  image: countersign
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]
  restart: unless-stopped
  stop_grace_period: 75s # longer than server.drain, and than the longest upstream call
  volumes: ["./config:/etc/countersign:ro", "./secrets:/run/secrets:ro"]

services:
  postgres:
    image: postgres:17
    command: [postgres, -c, max_connections=200] # a replica takes up to 64
    environment: {POSTGRES_DB: countersign, POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password}
    volumes: ["data:/var/lib/postgresql/data", "./owner:/run/secrets:ro", "./init.sql:/docker-entrypoint-initdb.d/init.sql:ro"]
    # While init.sql runs the server is on its socket alone, and gone again after that: ready is who takes connections.
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres, -d, countersign], interval: 2s, retries: 30}

  migrate:
    <<: *countersign
    restart: "no"
    command: [migrate]
    env_file: ./owner/migrate.env
    depends_on: {postgres: {condition: service_healthy}}

  gate-1: &gate
    <<: *countersign
    env_file: ./serve.env
    ports: ["127.0.0.1:8080:8080"]
    depends_on: {migrate: {condition: service_completed_successfully}}

  gate-2:
    <<: *gate
    ports: ["127.0.0.1:8081:8080"]

volumes: {data: {}}
