-- slack_outbox_next and slack_outbox_sending hold the same rows between them. While nothing is owed this index looks as good as those,
-- and a plan that was made with it then reads all of a backlog to find the next message of one channel.
DROP INDEX IF EXISTS slack_outbox_owed;
