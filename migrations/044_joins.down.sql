DROP TABLE IF EXISTS held_requests;
DROP TABLE IF EXISTS ticket_joins;
