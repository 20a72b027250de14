# WordPress with MariaDB. Posts are in the volume db, and uploads in the volume site.
#
#   DB_PASSWORD=choose-one swarmnet stack deploy -c stack.yml blog
#
# Then open http://NODE-IP:8081 to finish the installation. The site is down while the node of either volume is.
# The image only fills an empty volume, so update an existing site in WordPress itself.
services:
  wordpress:
    image: wordpress:7
    ports: ["8081:80"]
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: blog
      WORDPRESS_DB_USER: blog
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ["site:/var/www/html"]
    depends_on: [db]
    stop_grace_period: 30s

  db:
    image: mariadb:11
    environment:
      MARIADB_DATABASE: blog
      MARIADB_USER: blog
      MARIADB_PASSWORD_FILE: /run/secrets/db_password
      MARIADB_RANDOM_ROOT_PASSWORD: "yes"
    secrets: [db_password]
    volumes: ["db:/var/lib/mysql"]
    stop_grace_period: 1m
    healthcheck: {start_period: 2m}
    x-swarmnet:
      health-tcp: 3306 # it listens only after it has prepared its files
      allow-from: [wordpress]

volumes:
  site:
  db:

secrets:
  db_password: {environment: DB_PASSWORD}
