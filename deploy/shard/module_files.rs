// The names and contents of the module's files, for the programs that embed them.
{
    macro_rules! files {
        ($($name:literal,)*) => { &[$(($name, include_str!($name))),*] };
    }

    files![
        "mod_roompin.lua",
        "roompin_accounts.lib.lua",
        "roompin_crypto.lib.lua",
        "roompin_extras.lib.lua",
        "roompin_feed.lib.lua",
        "roompin_health.lib.lua",
        "roompin_jicofo.lib.lua",
        "roompin_join.lib.lua",
        "roompin_media.lib.lua",
        "roompin_meeting.lib.lua",
        "roompin_metadata.lib.lua",
        "roompin_overlap.lib.lua",
        "roompin_pacer.lib.lua",
        "roompin_pair.lib.lua",
        "roompin_plugins.lib.lua",
        "roompin_reconnect.lib.lua",
        "roompin_recorders.lib.lua",
        "roompin_recovery.lib.lua",
        "roompin_restart.lib.lua",
        "roompin_room.lib.lua",
        "roompin_tasks.lib.lua",
        "roompin_tracker.lib.lua",
        "roompin_warmup.lib.lua",
    ]
}
