_metadata:
  major_version: 1
display_information:
  name: Countersign
  description: Approve privileged API calls
  background_color: "#1d2433"
features:
  app_home:
    home_tab_enabled: true
    messages_tab_enabled: true
    messages_tab_read_only_enabled: false
  bot_user:
    display_name: countersign
    always_online: true
  slash_commands:
  - command: /approvals
    url: https://countersign.example.com/slack/commands
    description: Your pending approvals
    usage_hint: "[new | mine | show TICKET | away | login | link | help]"
    should_escape: false
oauth_config:
  scopes:
    bot:
    - chat:write
    - im:write
    - commands
    - users:read
    - channels:read
    - groups:read
    - usergroups:read
    - channels:history
    - groups:history
    - im:history
settings:
  event_subscriptions:
    request_url: https://countersign.example.com/slack/events
    bot_events:
    - app_home_opened
    - subteam_members_changed
    - subteam_updated
    - user_change
    - channel_archive
    - channel_unarchive
    - channel_deleted
    - channel_id_changed
    - channel_shared
    - group_archive
    - group_unarchive
    - group_deleted
    - app_uninstalled
    - tokens_revoked
  interactivity:
    is_enabled: true
    request_url: https://countersign.example.com/slack/interactions
  org_deploy_enabled: false
  socket_mode_enabled: false
  token_rotation_enabled: false
